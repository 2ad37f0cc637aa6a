// Package testserver gains this file in the copy that `run` makes of Kubernetes' test helper.
package testserver

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	"go.etcd.io/etcd/server/v3/embed"
)

// startProcess runs $SERVER until the test ends, with the settings that the tests change, and returns its endpoints.
func startProcess(t testing.TB, cfg *embed.Config) []string {
	client, peer := cfg.ListenClientUrls[0].String(), cfg.ListenPeerUrls[0].String()
	server := exec.Command(os.Getenv("SERVER"), "--data-dir="+cfg.Dir,
		"--listen-client-urls="+client, "--advertise-client-urls="+client,
		"--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster="+cfg.InitialCluster,
		"--cert-file="+cfg.ClientTLSInfo.CertFile, "--key-file="+cfg.ClientTLSInfo.KeyFile,
		"--trusted-ca-file="+cfg.ClientTLSInfo.TrustedCAFile,
		fmt.Sprint("--quota-backend-bytes=", cfg.QuotaBackendBytes),
		fmt.Sprint("--watch-progress-notify-interval=", cfg.WatchProgressNotifyInterval))
	log, err := server.StderrPipe()
	if err == nil {
		err = server.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		server.Process.Kill()
		server.Wait()
	})
	last := ""
	for lines := bufio.NewScanner(log); !strings.Contains(last, "ready to serve client requests"); last = lines.Text() {
		if !lines.Scan() {
			t.Fatal("the server has exited: ", last)
		}
	}
	go io.Copy(io.Discard, log)
	return []string{client}
}
