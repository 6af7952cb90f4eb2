package backup

import (
	"fmt"
	"strings"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/kernel"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

// With scenario.IncidentUsed, a client tries out the new cluster before the restore. It then has a data key of its
// own, with which the messages of the backup cannot be decrypted. The operator repeats the refused command with
// --again, and then follows its advice to begin with empty disks.

// restoreIntoUsed judges that a restore which was refused does not succeed when it is repeated.
func (w *Backups) restoreIntoUsed() error {
	if !w.Scenario.Has(scenario.IncidentUsed) {
		return nil
	}
	w.Cluster.ReplaceMachines()
	return w.Do(kernel.RuleBackup, "first try", restoredTime, func() {
		w.Cluster.AddVIPs(w.Operator)
		key := w.Cluster.CreateKey(w.Operator, time.Hour)
		const url = "/000000000000/first-try"
		for _, call := range []struct {
			action  string
			request map[string]string
		}{
			{"CreateQueue", map[string]string{"QueueName": "first-try"}},
			{"SendMessage", map[string]string{"QueueUrl": url, "MessageBody": "does it work?"}},
		} {
			for {
				if _, err := workload.Call(w.Operator, "first-try", cluster.Endpoint, key, call.action, call.request,
					0); err == nil {
					break
				}
				w.Operator.Sleep(cluster.RetryPause)
			}
		}
		// If the queue stays, the restore is refused for that reason.
		_, _ = workload.Call(w.Operator, "first-try", cluster.Endpoint, key, "DeleteQueue",
			map[string]string{"QueueUrl": url}, 0)
		command := []string{"restore", w.backup.name, "--early", "--control=" + cluster.RPCs(&w.Scenario.Topology,
			scenario.RoleFrontend)}
		first := w.Cluster.BackupOperator().Run(w.Operator, command, 0)
		if strings.Contains(first.Said, "another data key") &&
			cluster.Succeeded(w.Cluster.BackupOperator().Run(w.Operator, append(command, "--again"), 0)) {
			w.Violate(kernel.RuleBackup, "a restore succeeds with --again, although the cluster has another data key")
		}
	}, func() string {
		return fmt.Sprintf("the new cluster could not be tried out within %v", restoredTime)
	})
}
