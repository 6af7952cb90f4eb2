package sim

import (
	"fmt"
	"strings"
	"time"

	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

// With scenario.MishapUsed, a client tries out the new cluster before the restoration. It then has a data key of its
// own, with which the messages of the backup cannot be decrypted. The operator repeats the refused command with
// --again, and then follows its advice to begin with empty disks.

// restoreIntoUsed judges that a restoration which was refused does not succeed when it is repeated.
func (r *run) restoreIntoUsed() error {
	if !r.scenario.Has(scenario.MishapUsed) {
		return nil
	}
	r.replaceMachines()
	done := false
	r.operator.Go("first try", func() {
		r.addVIPs(r.operator)
		key := r.createKey(r.operator, time.Hour)
		const url = "/000000000000/first-try"
		for _, call := range []struct {
			action  string
			request map[string]string
		}{
			{"CreateQueue", map[string]string{"QueueName": "first-try"}},
			{"SendMessage", map[string]string{"QueueUrl": url, "MessageBody": "does it work?"}},
		} {
			for {
				if _, err := workload.Call(r.operator, "first-try", endpoint, key, call.action, call.request, 0); err == nil {
					break
				}
				r.operator.Sleep(keyRetry)
			}
		}
		// If the queue stays, the restoration is refused for that reason.
		_, _ = workload.Call(r.operator, "first-try", endpoint, key, "DeleteQueue", map[string]string{"QueueUrl": url}, 0)
		command := []string{"restore", r.backup.name, "--early", "--control=" + rpcs(&r.scenario.Topology,
			scenario.RoleFrontend)}
		first := r.backupOperator().Run(r.operator, command, 0)
		if strings.Contains(first.Said, "another data key") &&
			succeeded(r.backupOperator().Run(r.operator, append(command, "--again"), 0)) {
			r.reportViolation(ruleBackup, "a restoration succeeds with --again, although the cluster has another data key")
		}
		done = true
	})
	err := r.world.Run(r.world.Now()+restoredTime, func() bool { return done })
	if err == nil && !done {
		r.reportViolation(ruleBackup, fmt.Sprintf("the new cluster could not be tried out within %v", restoredTime))
	}
	return err
}
