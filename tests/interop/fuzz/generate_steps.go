package main

import (
	"fmt"
	"strings"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	epb "go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	lpb "go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
)

const (
	longTTL       = 7200 // outlasts any seed
	maxTTL        = 9_000_000_000
	usualPassword = "p"
	forgedUser    = "forged" // sends a token that was never issued
)

type choice struct {
	weight int
	method string
	make   func() message
}

// just is for requests that are cheap enough to make before they are chosen.
func just(request message) func() message { return func() message { return request } }

func (g *generator) choose(choices []choice) step {
	total := 0
	for i, c := range choices {
		total += c.weight * g.weights[i]
	}
	for i, left := 0, g.IntN(total); ; i++ {
		if left -= choices[i].weight * g.weights[i]; left < 0 {
			return step{method: choices[i].method, request: choices[i].make(), member: g.IntN(membersMax)}
		}
	}
}

func (g *generator) next() (s step) {
	switch {
	case len(g.setUp) > 0:
		s, g.setUp = g.setUp[0], g.setUp[1:]
	case g.mode == restart && g.oneIn(150), g.mode == auth && g.oneIn(1500):
		s = step{method: pick(g, "stop", "kill", "kill", "wipe"), member: g.IntN(membersMax)}
	case g.mode != auth:
		s = g.dataStep()
	case g.oneIn(3):
		s = g.authStep()
		s.user = pick(g, "root", "root", g.caller())
	default:
		s = g.dataStep()
		s.user = g.caller()
	}
	return s
}

func (g *generator) dataStep() step {
	g.lockCount++ // a new name, so that the request does not block
	lock := fmt.Appendf(nil, "%sL%d", pick(g, g.stems...), g.lockCount)
	lease, leader := g.lease(), g.observed.leader
	ttl := pick[int64](g, longTTL, longTTL, longTTL, maxTTL, maxTTL+1, pick[int64](g, 0, -1, 1))
	return g.choose([]choice{
		{400, "Put", g.put},
		{400, "Range", g.get},
		{100, "RangeStream", g.get},
		{100, "DeleteRange", g.delete},
		{400, "Txn", g.txn},
		{50, "Txn", g.bulkPut},
		{8, "Txn", g.replaceAll},
		{12, "Compact", just(&pb.CompactionRequest{Revision: g.revision(), Physical: g.oneIn(2)})},
		{80, "LeaseGrant", just(&pb.LeaseGrantRequest{ID: lease, TTL: ttl})},
		{15, "LeaseRevoke", just(&pb.LeaseRevokeRequest{ID: lease})},
		{30, "LeaseTimeToLive", just(&pb.LeaseTimeToLiveRequest{ID: lease, Keys: !g.oneIn(3)})},
		{20, "LeaseKeepAlive", just(&pb.LeaseKeepAliveRequest{ID: lease})},
		{10, "LeaseLeases", just(&pb.LeaseLeasesRequest{})},
		{8, "Lock", just(&lpb.LockRequest{Name: lock, Lease: lease})},
		{5, "Unlock", just(&lpb.UnlockRequest{Key: g.key()})},
		{8, "Campaign", func() message { return &epb.CampaignRequest{Name: lock, Lease: lease, Value: g.value()} }},
		{8, "Proclaim", func() message { return &epb.ProclaimRequest{Leader: leader, Value: g.value()} }},
		{4, "Resign", just(&epb.ResignRequest{Leader: leader})},
		{8, "Leader", just(&epb.LeaderRequest{Name: pick(g, leader.GetName(), leader.GetName(), lock)})},
		{4, "Status", just(&pb.StatusRequest{})},
		{4, "MemberList", just(&pb.MemberListRequest{Linearizable: g.oneIn(2)})},
		{4, "Alarm", just(&pb.AlarmRequest{})},
		{4, "HashKV", just(&pb.HashKVRequest{Revision: sometimes(g, 2, g.revision())})},
		{60, "watch", g.watch},
		{10, "cancel", just(&pb.WatchCancelRequest{WatchId: g.watchID()})},
		{4, "drain", just(nil)},
		{15, "flush", just(nil)},
	})
}

func authSetUp() (steps []step) {
	for _, each := range []struct{ user, role string }{{"root", "root"}, {"ann", "r"}, {"bob", "rr"}} {
		steps = append(steps,
			asRoot("UserAdd", &pb.AuthUserAddRequest{Name: each.user, Password: usualPassword}),
			asRoot("RoleAdd", &pb.AuthRoleAddRequest{Name: each.role}),
			asRoot("UserGrantRole", &pb.AuthUserGrantRoleRequest{User: each.user, Role: each.role}))
	}
	return steps
}

func (g *generator) caller() string {
	return pick(g, "root", "root", "ann", "ann", "ann", "bob", "bob", pick(g, "", forgedUser))
}

// authStep never takes anything from the root user, which the fuzzer itself needs.
func (g *generator) authStep() step {
	const bcryptBytesMax = 72
	user := pick(g, "ann", "ann", "ann", "bob", "bob", "bob", pick(g, "", "é x", "ann\x00x", "cy"))
	plainRole := pick(g, "r", "r", "rr", "rr", "s", pick(g, "", "r\x00", "é"))
	role, password := plainRole, usualPassword
	if g.oneIn(24) {
		role = "root"
	}
	if g.oneIn(4) {
		password = pick(g, "q", "q", "", "p\x00q", strings.Repeat("p", bcryptBytesMax+g.IntN(2)))
	}
	options := sometimes(g, 3, &authpb.UserAddOptions{NoPassword: g.oneIn(4)})
	key, end := g.keyRange()
	permission := &authpb.Permission{Key: key, RangeEnd: end, PermType: pick[authpb.Permission_Type](g, 0, 1, 2, 2)}
	return g.choose([]choice{
		{20, "UserAdd", just(&pb.AuthUserAddRequest{Name: user, Password: password, Options: options})},
		{2, "UserDelete", just(&pb.AuthUserDeleteRequest{Name: user})},
		{4, "UserChangePassword", just(&pb.AuthUserChangePasswordRequest{Name: user, Password: password})},
		{20, "UserGrantRole", just(&pb.AuthUserGrantRoleRequest{User: user, Role: role})},
		{5, "UserRevokeRole", just(&pb.AuthUserRevokeRoleRequest{Name: user, Role: role})},
		{10, "UserGet", just(&pb.AuthUserGetRequest{Name: user})},
		{4, "UserList", just(&pb.AuthUserListRequest{})},
		{15, "RoleAdd", just(&pb.AuthRoleAddRequest{Name: role})},
		{3, "RoleDelete", just(&pb.AuthRoleDeleteRequest{Role: plainRole})},
		{10, "RoleGet", just(&pb.AuthRoleGetRequest{Role: role})},
		{4, "RoleList", just(&pb.AuthRoleListRequest{})},
		{40, "RoleGrantPermission", just(&pb.AuthRoleGrantPermissionRequest{Name: role, Perm: permission})},
		{20, "RoleRevokePermission", just(&pb.AuthRoleRevokePermissionRequest{Role: role, Key: key, RangeEnd: end})},
		{40, "Authenticate", just(&pb.AuthenticateRequest{Name: user, Password: password})},
		{4, "AuthStatus", just(&pb.AuthStatusRequest{})},
		{10, "AuthEnable", just(&pb.AuthEnableRequest{})},
		{1, "AuthDisable", just(&pb.AuthDisableRequest{})},
	})
}

func (g *generator) concurrentStep() step {
	return g.choose([]choice{
		{60, "Put", g.put},
		{30, "Range", g.get},
		{10, "DeleteRange", g.delete},
		{30, "Txn", func() message { return g.nestedTxn(1) }},
		{3, "Txn", g.bulkPut},
		{1, "LeaseRevoke", just(&pb.LeaseRevokeRequest{ID: g.lease()})},
	})
}
