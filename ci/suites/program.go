// Lets Kubernetes' storage tests talk to the program that SUITE_SERVER names. See docs/contributing/testing.md.
package testserver

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"
	storagetesting "k8s.io/apiserver/pkg/storage/testing"
)

// RunEtcd starts one member as the test has configured it, and ends it with the test.
func RunEtcd(t testing.TB, wanted *embed.Config) *kubernetes.Client {
	autoPortLock.Lock()
	defer autoPortLock.Unlock()
	if wanted == nil {
		wanted = NewTestConfig(t)
	}
	var log bytes.Buffer
	member := exec.Command(os.Getenv("SUITE_SERVER"), flagsOf(wanted)...)
	member.Stderr = &log
	if err := member.Start(); err != nil {
		t.Fatalf("the server does not start: %v", err)
	}
	t.Cleanup(func() {
		member.Process.Kill()
		member.Wait()
		if t.Failed() {
			t.Logf("the server said:\n%s", &log)
		}
	})
	url := wanted.ListenClientUrls[0].String()
	awaitHealth(t, url)
	client, err := kubernetes.New(clientv3.Config{Endpoints: []string{url}, Logger: zap.NewNop()})
	if err != nil {
		t.Fatalf("no client for %s: %v", url, err)
	}
	// Tests count the calls of the client through these two.
	client.KV = storagetesting.NewKVRecorder(client.KV)
	client.Kubernetes = storagetesting.NewKubernetesRecorder(client.Kubernetes)
	return client
}

func flagsOf(wanted *embed.Config) []string {
	clients, peers := wanted.ListenClientUrls[0].String(), wanted.ListenPeerUrls[0].String()
	flags := []string{
		"--name=" + wanted.Name,
		"--data-dir=" + wanted.Dir,
		"--listen-client-urls=" + clients,
		"--advertise-client-urls=" + clients,
		"--listen-peer-urls=" + peers,
		"--initial-advertise-peer-urls=" + peers,
		"--initial-cluster=" + wanted.InitialCluster,
		fmt.Sprint("--max-request-bytes=", wanted.MaxRequestBytes),
		fmt.Sprint("--max-txn-ops=", wanted.MaxTxnOps),
		fmt.Sprint("--unsafe-no-fsync=", wanted.UnsafeNoFsync),
	}
	if every := wanted.ExperimentalWatchProgressNotifyInterval; every != 0 {
		flags = append(flags, fmt.Sprint("--experimental-watch-progress-notify-interval=", every))
	}
	return flags
}

func awaitHealth(t testing.TB, url string) {
	asker := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if answer, err := asker.Get(url + "/health"); err == nil {
			answer.Body.Close()
			if answer.StatusCode == http.StatusOK {
				return
			}
		}
	}
	t.Fatalf("%s is not healthy after a minute", url)
}
