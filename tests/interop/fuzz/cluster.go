package main

import (
	"context"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

const (
	timeout      = 2 * time.Minute // only catches hangs
	pollInterval = 20 * time.Millisecond
	membersMax   = 3
)

type member struct {
	command   []string
	directory string
	endpoint  string
	process   *exec.Cmd
	conn      *grpc.ClientConn
}

// A cluster is one side of the comparison, with the tokens that its client holds.
type cluster struct {
	members []*member
	tokens  map[string]string
}

// address is on a loopback address that is derived from the process ID, so that concurrent runs do not collide.
func address(port int) string {
	pid := os.Getpid()
	return fmt.Sprintf("127.%d.%d.%d:%d", 64+pid>>16, pid>>8&255, pid&255, port)
}

func newCluster(program, pathPrefix string, firstPort, size int, flags ...string) *cluster {
	c := &cluster{tokens: map[string]string{}}
	peerURL := func(i int) string { return "http://" + address(firstPort+membersMax+i) }
	var peers []string
	for i := range size {
		peers = append(peers, fmt.Sprintf("n%d=%s", i, peerURL(i)))
	}
	for i := range size {
		m := &member{directory: fmt.Sprint(pathPrefix, i), endpoint: address(firstPort + i)}
		m.command = append([]string{program, "--name", fmt.Sprint("n", i), "--data-dir", m.directory,
			"--listen-client-urls", "http://" + m.endpoint, "--advertise-client-urls", "http://" + m.endpoint,
			"--listen-peer-urls", peerURL(i), "--initial-advertise-peer-urls", peerURL(i),
			"--initial-cluster", strings.Join(peers, ","), "--bcrypt-cost=4", "--auth-token-ttl=7200"}, flags...)
		c.members = append(c.members, m)
	}
	return c
}

func (c *cluster) member(index int) *member { return c.members[index%len(c.members)] }

func (c *cluster) start() {
	for _, m := range c.members {
		log := must(os.OpenFile(m.directory+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600))
		m.process = exec.Command(m.command[0], m.command[1:]...)
		m.process.Stdout, m.process.Stderr = log, log
		m.process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		check(m.process.Start())
		log.Close()
	}
	c.connect()
}

func (c *cluster) stop(signal syscall.Signal) {
	c.disconnect()
	for _, m := range c.members {
		m.process.Process.Signal(signal)
	}
	for _, m := range c.members {
		m.process.Wait()
	}
}

func (c *cluster) connect() {
	retry := backoff.Config{BaseDelay: pollInterval, Multiplier: 1, MaxDelay: pollInterval}
	for _, m := range c.members {
		m.conn = must(grpc.NewClient("passthrough:///"+m.endpoint, grpc.WithNoProxy(),
			grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)),
			grpc.WithConnectParams(grpc.ConnectParams{MinConnectTimeout: timeout, Backoff: retry})))
	}
}

func (c *cluster) disconnect() {
	for _, m := range c.members {
		m.conn.Close()
	}
}

// await waits until the condition holds at every member.
func (c *cluster) await(condition func(member int) error) {
	end := time.Now().Add(timeout)
	for i, m := range c.members {
		for err := condition(i); err != nil; err = condition(i) {
			if time.Now().After(end) {
				fail("a member is not ready", "%s: %v", m.directory, err)
			}
			time.Sleep(pollInterval)
		}
	}
}

var linearizableRead = step{method: "AuthStatus", request: &pb.AuthStatusRequest{}} // needs no user

// catchUp makes a linearizable read. Afterwards, the member's serializable reads are current too.
func (c *cluster) catchUp(member int) error {
	_, err := c.call(linearizableRead.at(member))
	return err
}

// checkVoter returns an error unless the member is current, and a voter.
func (c *cluster) checkVoter(member int) error {
	if err := c.catchUp(member); err != nil {
		return err
	}
	status, err := c.call(asRoot("Status", &pb.StatusRequest{}).at(member))
	if err == nil && status.(*pb.StatusResponse).IsLearner {
		return fmt.Errorf("it is still a learner")
	}
	return err
}

// checkVersioned returns an error until etcd has raised its storage version, which it does soon after it starts.
func (c *cluster) checkVersioned(member int) error {
	response, err := c.call(asRoot("Status", &pb.StatusRequest{}).at(member))
	status := response.(*pb.StatusResponse)
	if err == nil && !strings.HasPrefix(status.Version, strings.TrimSuffix(status.StorageVersion, ".0")+".") {
		return fmt.Errorf("its storage version is %q", status.StorageVersion)
	}
	return err
}

var errorLine = regexp.MustCompile(`(?mi)^.*("level":"(error|fatal|panic)"|assert).*$`)

// loggedError returns the first error in the members' logs, or "".
func (c *cluster) loggedError() string {
	for _, m := range c.members {
		if line := errorLine.Find(must(os.ReadFile(m.directory + ".log"))); line != nil {
			return string(line)
		}
	}
	return ""
}

// methods maps a name such as "Put" to its descriptor.
var methods = sync.OnceValue(func() map[string]protoreflect.MethodDescriptor {
	all := map[string]protoreflect.MethodDescriptor{}
	protoregistry.GlobalFiles.RangeFiles(func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			list := file.Services().Get(i).Methods()
			for j := range list.Len() {
				all[string(list.Get(j).Name())] = list.Get(j)
			}
		}
		return true
	})
	return all
})

// credentials carries the user's latest token, if there is one.
func (c *cluster) credentials(user string) context.Context {
	token := c.tokens[user]
	if user == forgedUser {
		token = "abcdefgh.1"
	}
	if token == "" {
		return context.Background()
	}
	return metadata.AppendToOutgoingContext(context.Background(), "token", token)
}

// call sends one request. The responses of a stream are merged into one.
func (c *cluster) call(s step) (message, error) {
	ctx, cancel := context.WithTimeout(c.credentials(s.user), timeout)
	defer cancel()
	method, conn := methods()[s.method], c.member(s.member).conn
	path := fmt.Sprintf("/%s/%s", method.Parent().FullName(), method.Name())
	responseType := must(protoregistry.GlobalTypes.FindMessageByName(method.Output().FullName()))
	response := responseType.New().Interface()
	if !method.IsStreamingServer() {
		return response, conn.Invoke(ctx, path, s.request, response)
	}
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, path)
	if err != nil {
		return response, err
	}
	stream.SendMsg(s.request) // RecvMsg reports any error
	stream.CloseSend()
	for {
		part := responseType.New().Interface()
		if err := stream.RecvMsg(part); err == io.EOF {
			return response, nil
		} else if err != nil {
			return response, err
		}
		proto.Merge(response, part)
	}
}
