//go:build unix

package releases_test

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"chasqui/chaos/procs"
	"chasqui/chaos/sdk"
	"chasqui/chaos/stored"
	"chasqui/cmd/chasqui/drill"
	"chasqui/node/identity"
	"chasqui/node/nodetest/ports"
	"chasqui/sim/scenario"
)

// A recording is a tar.gz archive with these entries:
//
//	data/           the data directory, without server logs and sockets
//	backup/         a backup, if the case has one; data/ then has only the keyring
//	recording.json  a dataRecording
const recordingManifest = "recording.json"

// dataRecording says when a release wrote the files of an archive, and what they must contain.
type dataRecording struct {
	Commit string `json:"commit"`
	// Time is just after the release exited.
	Time     time.Time       `json:"time"`
	Messages stored.Messages `json:"messages"`
	Topic    *recordedTopic  `json:"topic,omitempty"`
	// Features replaces Messages and Topic in the recordings of releasedfeatures_test.go.
	Features *recordedFeatures `json:"features,omitempty"`
	// Sizes has the original size of each file that ends with zeros. The archive omits these zeros, because journal
	// segments are preallocated and almost empty.
	Sizes map[string]int64 `json:"sizes"`
	// Base names another archive in the same directory. Shared has the files that this archive omits because Base has
	// their content: the name in Base, by the name here.
	Base   string            `json:"base,omitempty"`
	Shared map[string]string `json:"shared,omitempty"`
}

// recordedTopic is a topic with one subscribed queue, in which one published message waits.
type recordedTopic struct {
	Name      string `json:"name"`
	Queue     string `json:"queue"`
	Published string `json:"published"`
}

// recordingKey is the access key of the clients. The servers run without authentication, and accept any key.
var recordingKey = [2]string{"chasqui", "chasqui"}

// record runs a release as a process, stores messages in it, ends it, and archives what it has written.
func (c recordedCase) record(t *testing.T, release scenario.Release, program, archive string) {
	root, err := os.MkdirTemp("", "chasqui-") // the path of t.TempDir is too long for the sockets of "chasqui up"
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(root)) })
	address := ports.ForTest(t)
	command := func(line string) *exec.Cmd {
		cmd := exec.Command(program, strings.Fields(line)...)
		cmd.Dir = root
		cmd.Env = append(os.Environ(), "CHASQUI_AUTH=off", "CHASQUI_ADMIN=127.0.0.1:0", "CHASQUI_SEGMENT_BYTES=4194304",
			"CHASQUI_CONTEXTS="+filepath.Join(root, "contexts"), "CHASQUI_ENDPOINT=http://"+address)
		if c.snapshots {
			// The Raft log is truncated too. Otherwise it could replace a snapshot that a later version cannot read.
			cmd.Env = append(cmd.Env, "CHASQUI_SNAPSHOT_ENTRIES=1", "CHASQUI_TRAILING_BYTES=1")
		}
		return cmd
	}
	run := func(line string) {
		output, err := command(line).CombinedOutput()
		require.NoError(t, err, "%s\n%s", line, output)
	}

	line := c.server + " --data data --listen " + address
	if c.server == recordedAlone {
		clusterAddress := ports.ForTest(t)
		line += " --cluster " + clusterAddress
	}
	server, err := procs.Run(command(line), filepath.Join(root, "log"))
	require.NoError(t, err)
	t.Cleanup(func() { _ = server.End(syscall.SIGKILL) }) // which returns no error
	client := sdk.Client("http://"+address, recordingKey)
	require.NoError(t, server.Await(drill.AwaitMax, func() error {
		_, err := client.ListQueues(t.Context(), &sqs.ListQueuesInput{}, func(o *sqs.Options) { o.RetryMaxAttempts = 1 })
		return err
	}))

	recorded := dataRecording{Commit: release.Commit}
	if release.Level >= firstLevelWithTopics {
		recorded.Topic = &recordedTopic{Name: "news", Queue: "inbox", Published: "before"}
		run("queue create inbox")
		// A new cluster may serve clients before it has raised its level to the one that allows topics.
		require.NoError(t, server.Await(time.Minute, func() error { return command("topic create news").Run() }))
		run("topic subscribe news inbox --raw")
		run("topic publish news before")
	}
	recorded.Messages = stored.Store(t, client)
	paths := []string{"data"}
	if c.backup {
		run("backup backup --data data")
		paths = []string{"backup", filepath.Join("data", identity.KeyringName)}
	}
	if c.snapshots {
		awaitRecordedSnapshots(t, filepath.Join(root, "data"))
	}
	_ = server.End(c.signal) // an interrupted release may have an exit code
	if c.server == recordedUp {
		awaitClusterExit(t, filepath.Join(root, "data"))
	}
	recorded.Time = time.Now().UTC()
	require.NoError(t, os.MkdirAll(filepath.Dir(archive), 0o755))
	require.NoError(t, os.WriteFile(archive, packRecording(t, recorded, root, paths), 0o644))
}

// awaitRecordedSnapshots gives the hosts time to take snapshots of all that was stored. The releases have no common
// way to report that they are done.
func awaitRecordedSnapshots(t *testing.T, data string) {
	time.Sleep(3 * time.Second)
	found := false
	require.NoError(t, fs.WalkDir(os.DirFS(data), ".", func(name string, entry fs.DirEntry, err error) error {
		// A directory may be removed during the walk, so errors are ignored.
		if err == nil && !entry.IsDir() && strings.Contains(name, "snapshots/") && entry.Name() != "reserve" {
			found = true
		}
		return nil
	}))
	require.True(t, found, "the release has taken no snapshot")
}

// awaitClusterExit waits until the hosts of "chasqui up" have released their ports. They may outlive a killed
// supervisor for a moment, and still write to their files.
func awaitClusterExit(t *testing.T, data string) {
	for _, p := range drill.ReadRecordedCluster(t, data).Processes {
		require.Eventually(t, func() bool {
			listener, err := net.Listen("tcp", p.RPC)
			return err == nil && listener.Close() == nil
		}, time.Minute, 20*time.Millisecond, "%s does not exit", p.ID)
	}
}

// packRecording returns an archive with some paths below root, and with the manifest.
func packRecording(t *testing.T, recorded dataRecording, root string, paths []string) []byte {
	var packed bytes.Buffer
	compressor, err := gzip.NewWriterLevel(&packed, gzip.BestCompression)
	require.NoError(t, err)
	archive := tar.NewWriter(compressor)
	add := func(name string, kind byte, mode fs.FileMode, content []byte) {
		header := &tar.Header{Name: name, Typeflag: kind, Mode: int64(mode.Perm()), Size: int64(len(content))}
		require.NoError(t, archive.WriteHeader(header))
		_, err := archive.Write(content)
		require.NoError(t, err)
	}
	recorded.Sizes = map[string]int64{}
	visit := func(name string, entry fs.DirEntry, err error) error {
		require.NoError(t, err)
		info, err := entry.Info()
		require.NoError(t, err)
		switch {
		case name == "data/logs":
			return fs.SkipDir
		case recorded.Shared[name] != "": // unpackRecording takes it from Base
		case info.IsDir():
			add(name, tar.TypeDir, info.Mode(), nil)
		case info.Mode().IsRegular():
			content, err := os.ReadFile(filepath.Join(root, name))
			require.NoError(t, err)
			trimmed := bytes.TrimRight(content, "\x00")
			if len(trimmed) < len(content) {
				recorded.Sizes[name] = info.Size()
			}
			add(name, tar.TypeReg, info.Mode(), trimmed)
		}
		return nil
	}
	for _, path := range paths {
		require.NoError(t, fs.WalkDir(os.DirFS(root), path, visit))
	}
	manifest, err := json.MarshalIndent(recorded, "", "  ")
	require.NoError(t, err)
	add(recordingManifest, tar.TypeReg, 0o644, manifest)
	require.NoError(t, archive.Close())
	require.NoError(t, compressor.Close())
	return packed.Bytes()
}

// sharedFiles returns the files below root that have the content of a file below base, for dataRecording.Shared.
func sharedFiles(t *testing.T, root, base string) map[string]string {
	nameInBase := map[string]string{}
	eachDataFile(t, base, func(name, content string) { nameInBase[content] = name })
	shared := map[string]string{}
	eachDataFile(t, root, func(name, content string) {
		if nameInBase[content] != "" {
			shared[name] = nameInBase[content]
			delete(nameInBase, content) // unpackRecording moves the file
		}
	})
	return shared
}

// eachDataFile visits the files in the data directory below root, except for those that have only zeros.
func eachDataFile(t *testing.T, root string, visit func(name, content string)) {
	files := os.DirFS(root)
	require.NoError(t, fs.WalkDir(files, "data", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		content, err := fs.ReadFile(files, name)
		if len(bytes.Trim(content, "\x00")) > 0 {
			visit(name, string(content))
		}
		return err
	}))
}

// unpackRecording writes the files of an archive below root, as the release left them, and returns the manifest.
func unpackRecording(t *testing.T, path, root string) dataRecording {
	packed, err := os.ReadFile(path)
	require.NoError(t, err)
	decompressor, err := gzip.NewReader(bytes.NewReader(packed))
	require.NoError(t, err)
	archive := tar.NewReader(decompressor)
	for {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		require.NoError(t, err)
		name := filepath.Join(root, header.Name)
		if header.Typeflag == tar.TypeDir {
			require.NoError(t, os.MkdirAll(name, header.FileInfo().Mode()))
			continue
		}
		content, err := io.ReadAll(archive)
		require.NoError(t, err)
		require.NoError(t, os.MkdirAll(filepath.Dir(name), 0o700))
		require.NoError(t, os.WriteFile(name, content, header.FileInfo().Mode()))
	}
	manifest, err := os.ReadFile(filepath.Join(root, recordingManifest))
	require.NoError(t, err)
	var recorded dataRecording
	require.NoError(t, json.Unmarshal(manifest, &recorded))
	for name, size := range recorded.Sizes {
		require.NoError(t, os.Truncate(filepath.Join(root, name), size))
	}
	if recorded.Base != "" {
		base := t.TempDir()
		unpackRecording(t, filepath.Join(filepath.Dir(path), recorded.Base), base)
		for name, nameInBase := range recorded.Shared {
			require.NoError(t, os.Rename(filepath.Join(base, nameInBase), filepath.Join(root, name)))
		}
	}
	return recorded
}
