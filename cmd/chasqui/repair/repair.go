// Package repair implements "chasqui repair", which builds a new data directory for a host whose journal is damaged,
// from the intact data of several stopped hosts. replication.Repair merges the journals.
package repair

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"chasqui/backend/leaderless"
	"chasqui/backend/segmentstore"
	"chasqui/backend/server"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/datadir"
	"chasqui/node"
	"chasqui/node/identity"
	"chasqui/node/localcluster"
	"chasqui/node/replicas"
	"chasqui/node/replication"
)

// Command is chasqui repair.
type Command struct {
	Folder     string   `arg:"" name:"directory" help:"Data directory with the damaged journal, or the directory damaged-... into which it was moved. The host must be stopped." type:"path"`
	To         string   `arg:"" help:"New data directory of the same host. It must contain no data, and is created if it does not exist." type:"path"`
	Also       []string `help:"Data directory of another stopped host, or a copy that was made after the damaged host stopped. May be repeated." type:"path" placeholder:"DIR"`
	AcceptLoss bool     `help:"Restore replicas even if committed entries may be missing from them. This may lose messages."`
	Output     string   `help:"Output format: table or json." short:"o" enum:"table,json" default:"table"`
}

// Help is shown by chasqui repair --help.
func (*Command) Help() string {
	return `If the journal of one host is damaged, this command is not needed: the host copies everything from the others (--rejoin).
But if most hosts of a slot, or of the catalog, have damaged journals, they cannot recover from each other. Each log entry
may still be intact on one of them. This command merges the intact entries into a new data directory for one host. When that
host runs, the others can rejoin.

It changes nothing in the directories that it reads. A replica is restored if no entry is missing, and if the directories of most
of its hosts show where their logs ended. Otherwise it is skipped, and the host copies it from the others. If they could
not continue without this host, the command writes nothing and names the hosts whose directories it needs. If those are lost,
--accept-loss restores the data that is left.

With --shards, each shard is on three metadata hosts. If all three have lost their disks, "chasqui status" says
data-lost and names them. Messages can be sent and received as long as the frontends remember the queues, but settings
can neither be read nor changed. If you find one of the disks, even a damaged one, repair it with --accept-loss, and
start its host on the new directory. Never use an older copy for this. If you find none, stop the cluster, and move
its messages to a new cluster with "chasqui export".

Example: the journals of backend-1 and backend-2 are damaged, and both hosts are stopped.

    chasqui repair /var/lib/chasqui/backend-1 /var/lib/chasqui/backend-1.new --also /mnt/backend-2
    mv /var/lib/chasqui/backend-1 /var/lib/chasqui/backend-1.old
    mv /var/lib/chasqui/backend-1.new /var/lib/chasqui/backend-1`
}

// unfinished keeps hosts from starting on a folder that has only a part of its data.
const unfinished = "chasqui repair did not finish here: delete this directory, and repeat the command"

// Run makes the new data folder.
func (c *Command) Run(g *cli.Global) error {
	var hosts []replication.SourceDir
	for _, folder := range append([]string{c.Folder}, c.Also...) {
		disk, err := cli.ReadFolder(g, folder)
		if err != nil {
			return cli.NotFound("%w", err)
		}
		owner, err := identity.Owner(disk)
		if errors.Is(err, fs.ErrNotExist) {
			return cli.NotFound("%s is not a data directory of a host: %w", folder, err)
		}
		retired, unread := identity.Retired(disk)
		if err = errors.Join(err, unread); err != nil {
			return fmt.Errorf("data directory %s: %w", folder, err)
		}
		if slices.ContainsFunc(hosts, func(other replication.SourceDir) bool { return other.HostID == owner.ID }) {
			return cli.Misused("%s is a second data directory of %s: give only one directory per host", folder, owner.ID)
		}
		host, err := datadir.OpenStopped(g, folder)
		if err != nil {
			return err
		}
		defer host.Close()
		hosts = append(hosts, replication.SourceDir{Stopped: host.Replicas, HostID: owner.ID, LostEntries: retired != ""})
	}
	repair := &replication.Repair{
		Damaged: hosts[0], Others: hosts[1:], AcceptLoss: c.AcceptLoss, RestoreNonRaftLog: leaderless.Restore,
		RepairFiles: segmentstore.Repair,
	}
	planned := repair.Plan()
	refused, verdict := c.judge(planned)
	if refused {
		return errors.Join(c.tell(g, planned), verdict)
	}
	damaged, err := cli.ReadFolder(g, c.Folder)
	if err != nil {
		return err
	}
	to, err := cli.OpenHost(g, "repair", c.To)
	if err != nil {
		return err
	}
	defer to.Tasks.Stop()
	if err := c.make(to, damaged, repair, planned); err != nil {
		return err
	}
	return errors.Join(c.tell(g, planned), verdict, askForMoreRepairs(repair.OthersInNeed()))
}

// askForMoreRepairs returns an error if there are further damaged hosts that must not rejoin with an empty disk.
func askForMoreRepairs(hostIDs []string) error {
	if len(hostIDs) == 0 {
		return nil
	}
	return cli.Incomplete("also repair %s, if you have not yet: rejoining would leave other replicas without a quorum. "+
		"Run the command again for each of these hosts, with the same old directories", strings.Join(hostIDs, ", "))
}

// judge returns an error if replicas are left out. The repair is refused if the host could not rejoin them, or if
// nothing is left: the next steps would then destroy what other folders still have.
func (c *Command) judge(planned []replication.Repaired) (refused bool, err error) {
	left, stuck, unseen := 0, 0, map[bool][]string{} // by Stuck: others need no folders of more hosts
	for _, p := range planned {
		if p.SkipReason != nil {
			left++
			unseen[p.Stuck] = append(unseen[p.Stuck], p.Unseen...)
		}
		if p.Stuck {
			stuck++
		}
	}
	hosts := unseen[stuck > 0]
	slices.Sort(hosts)
	others := strings.Join(slices.Compact(hosts), ", ")
	switch refused = !c.AcceptLoss && (stuck > 0 || left == len(planned)); {
	case left == 0:
		return false, nil
	case refused && others == "":
		return true, fmt.Errorf("nothing was written: %d of %d replicas would be missing, although the directories of all "+
			"their hosts were given. --accept-loss restores the data that is left", left, len(planned))
	case refused:
		return true, fmt.Errorf("nothing was written: %d of %d replicas would be missing. Run the command again with the "+
			"data directories of %s too, or with copies of them (--also). Only if these are lost, add --accept-loss",
			left, len(planned), others)
	case stuck > 0:
		return false, cli.Incomplete("%d of %d replicas were not restored, and other hosts may not have them either",
			left, len(planned))
	}
	return false, cli.Incomplete("%d of %d replicas were not restored: the host will copy them from %s. If most of "+
		"those hosts are damaged too, do not start it, but run the command again with their directories (--also)",
		left, len(planned), others)
}

// make makes the new data folder. Its last step lets hosts start there.
func (c *Command) make(
	to node.Host, damaged node.Disk, repair *replication.Repair, planned []replication.Repaired,
) (err error) {
	owner, err := identity.Owner(damaged)
	if err != nil {
		return err
	}
	if _, err := identity.Owner(to.Disk); !errors.Is(err, fs.ErrNotExist) {
		return errors.Join(cli.Misused("%s already contains data: give an empty directory", c.To), err)
	}
	folder, err := datadir.Claim(to, owner.Role, owner.ID, c.To, datadir.ReserveBytes)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, folder.Close()) }()
	if err := identity.Retire(to.Disk, unfinished); err != nil {
		return err
	}
	if err := repair.Write(to, datadir.Journal, datadir.Snapshots, planned); err != nil {
		return fmt.Errorf("%s is unfinished, so delete it before another attempt: %w", c.To, err)
	}
	level, err := identity.ReadLevel(damaged)
	if err == nil {
		err = identity.WriteLevel(to.Disk, level)
	}
	if err == nil {
		err = copyOthers(damaged, to.Disk)
	}
	if err != nil {
		return err
	}
	latest, err := datadir.ReadRejoin(damaged)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if _, err := datadir.WriteRejoin(to, latest); err != nil {
		return err
	}
	return folder.Renew()
}

// copyOthers copies the files of a data folder that are neither data nor about the folder: keys, and what the host has
// noted about its cluster. Those that the new folder has stay as they are.
func copyOthers(from, to node.Disk) error {
	names, err := from.List(".")
	if err != nil {
		return err
	}
	known, err := to.List(".")
	if err != nil {
		return err
	}
	for _, name := range names {
		_, noFolder := from.List(name)
		if noFolder == nil || identity.IsIdentityFile(name) || name == datadir.RejoinFile || slices.Contains(known, name) ||
			strings.HasSuffix(name, localcluster.SocketSuffix) { // of a process that has ended
			continue
		}
		if err := replication.CopyFile(from, name, to, name); err != nil {
			return err
		}
	}
	return to.SyncDir(".")
}

// repairedReplica is a line of the output.
type repairedReplica struct {
	Replica string `json:"replica"`
	Entry   uint64 `json:"last_entry,omitempty"`
	// LeftOut says why the replica was not restored, "" if it was.
	LeftOut string `json:"left_out,omitempty"`
}

// tell says what was restored.
func (c *Command) tell(g *cli.Global, repaired []replication.Repaired) error {
	lines, rows := []repairedReplica{}, [][]string(nil)
	for _, r := range repaired {
		line := repairedReplica{Replica: replicaName(r.Number), Entry: r.Last}
		row := []string{line.Replica, strconv.FormatUint(r.Last, 10), "yes"}
		if r.SkipReason != nil {
			line.Entry, line.LeftOut = 0, r.SkipReason.Error()
			row[1], row[2] = "-", "no: "+line.LeftOut
		}
		lines, rows = append(lines, line), append(rows, row)
	}
	header := []string{"REPLICA", "LAST ENTRY", "RESTORED"}
	return cli.Show(g.Stdout, c.Output, map[string]any{"replicas": lines}, header, rows)
}

// replicaName returns the name of a replica's group as logs have it. Only the catalog knows the slot of a replica that
// was added later.
func replicaName(number uint32) string {
	shard, isShard := replicas.ShardOfGroup(number)
	_, added := replicas.CellSlotOfAdded(number)
	switch {
	case replicas.IsOfCatalog(number):
		return "catalog"
	case isShard:
		return fmt.Sprintf("catalog-%d", shard)
	case added:
		return fmt.Sprintf("replica %d", number)
	}
	return fmt.Sprintf("slot-%d", number-server.NumberOf(0, 0))
}
