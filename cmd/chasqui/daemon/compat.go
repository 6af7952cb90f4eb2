package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"

	"github.com/alecthomas/kong"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/commands/queues"
	"chasqui/cmd/chasqui/queuefile"
	"chasqui/frontend"
)

// How "chasqui serve --compat" replaces ElasticMQ. It is the same server with other defaults: flags, variables and the
// file of --config override the configuration of ElasticMQ, which overrides the defaults.

// compatFlags are the flags of that mode.
type compatFlags struct {
	Compat     bool     `help:"With --alone: replace ElasticMQ. Requests need no access key, the console is on port 9325, and /opt/elasticmq.conf is read."`
	JavaOption []string `help:"With --compat: an option that ElasticMQ would get, such as -Dconfig.file=FILE. May be repeated." sep:"none" placeholder:"OPTION"`
}

// validateCompat rejects the flags where they would have no effect.
func (f *compatFlags) validateCompat(alone bool) error {
	if f.Compat && !alone {
		return errors.New("--compat needs --alone: to create the queues of ElasticMQ in a cluster, use --queues FILE")
	}
	if !f.Compat && len(f.JavaOption) > 0 {
		return errors.New("--java-option needs --compat")
	}
	return nil
}

// elasticMQRegion is the region in the ARNs of ElasticMQ by default.
const elasticMQRegion = "elasticmq"

// isGiven reports whether a flag has its value from the command line, a variable or the file of --config.
func isGiven(selected *kong.Context, name string) bool {
	return isChosen(selected, name) || slices.ContainsFunc(selected.Flags(), func(flag *kong.Flag) bool {
		return flag.Name == name && slices.ContainsFunc(flag.Envs, func(env string) bool { return os.Getenv(env) != "" })
	})
}

// replaceElasticMQ sets the flags and the declared queues from the configuration of ElasticMQ.
func (m *allRoles) replaceElasticMQ(selected *kong.Context) error {
	host, err := cli.OpenHost(m.global, "serve", "")
	if err != nil {
		return err
	}
	defer host.Tasks.Stop()
	m.Auth = cmp.Or(m.Auth, "off")
	if m.Auth == "off" {
		m.AllowAnyone = true
		host.Log.Warn("chasqui replaces ElasticMQ (--compat) with authentication off: every client that reaches it can " +
			"read and delete all messages without an access key")
	}
	server, path, err := m.readElasticMQ()
	if err != nil {
		return err
	}
	host.Log.Info("loaded the ElasticMQ configuration", "file", cmp.Or(path, "none"), "queues", len(server.Queues))
	m.emulation = &emulation{declared: server.Queues}
	used, err := m.takeSettings(server, func(flag string) bool { return isGiven(selected, flag) })
	if err != nil {
		return err
	}
	if err := m.loadQueues(m.global); err != nil {
		return err
	}
	all, err := queuefile.Join([]*queuefile.File{&server.File, cmp.Or(m.Queues.file, new(queuefile.File))})
	if err != nil {
		return fmt.Errorf("%s and --queues: %w", path, err)
	}
	if len(all.Forwards) > 0 {
		return all.Forwards[0]
	}
	for i := range all.Queues {
		all.Queues[i].Retention = queuefile.ElasticMQRetention
	}
	host.Log.Warn("messages expire after 14 days, the longest retention of SQS, unless their queue has a shorter one. " +
		"ElasticMQ keeps them forever")
	if len(all.Queues)+len(all.Topics) > 0 {
		m.Queues.file = all
	}
	return queues.Warn(m.global, all, used)
}

// takeSettings sets the flags that are not given, and returns the values that the server uses, by the flags' names.
func (m *allRoles) takeSettings(server *queuefile.Server, given func(flag string) bool) (map[string]string, error) {
	if !given(queuefile.FlagRegion) {
		m.Region = elasticMQRegion
	}
	if !given("cooldown") {
		m.Cooldown = 0
	}
	// --public-url would also lead the commands on this machine to that address, which may be for other containers.
	targets := map[string]*string{
		queuefile.FlagAccount: &m.Account, queuefile.FlagRegion: &m.Region, queuefile.FlagListen: &m.Listen,
		queuefile.FlagAdmin: &m.Admin, queuefile.FlagPublicURL: &m.emulation.queueURLBase,
	}
	m.emulation.queueURLBase = m.PublicURL
	hasAdmin := given(queuefile.FlagAdmin)
	for _, s := range server.Settings {
		hasAdmin = hasAdmin || s.Flag == queuefile.FlagAdmin
		// ElasticMQ takes any text as its account. Without authentication, the URLs of queues may have any too.
		isOtherText := s.Flag == queuefile.FlagAccount && !queuefile.IsAccount(s.Value)
		if targets[s.Flag] == nil || given(s.Flag) || isOtherText {
			continue
		}
		*targets[s.Flag] = s.Value
		if err := cmp.Or(m.Validate(), frontend.ValidateBaseURL("URL", m.emulation.queueURLBase)); err != nil {
			return nil, fmt.Errorf("%s: %s: %w", s.Position, s.Key, err)
		}
	}
	if _, port, _ := net.SplitHostPort(m.Listen); !hasAdmin && port != queuefile.ConsolePort {
		m.Admin = ":" + queuefile.ConsolePort
	}
	if server.Standard != nil && m.Auth == "off" && !given(queuefile.FlagCreateQueues) {
		m.emulation.onDemand = &frontend.QueueTemplates{Standard: m.template(server.Standard), FIFO: m.template(server.FIFO)}
	}
	used := map[string]string{
		queuefile.FlagCreateQueues: strconv.FormatBool(m.CreateQueues || m.emulation.onDemand != nil),
	}
	for flag, target := range targets {
		used[flag] = *target
	}
	return used, nil
}

// template returns the settings of a queue as the API takes them.
func (m *allRoles) template(q *queuefile.Queue) frontend.QueueTemplate {
	if q.DeadLetter != nil {
		arn := "arn:aws:sqs:" + m.Region + ":" + m.Account + ":" + q.DeadLetter.Name
		q.Attributes[access.RedrivePolicyAttribute] = q.DeadLetter.RedrivePolicy(arn)
	}
	return frontend.QueueTemplate{Attributes: q.Attributes, Tags: q.Tags}
}
