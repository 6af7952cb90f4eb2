package accounts

import (
	"context"
	"slices"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
)

// OthersWithQueues returns up to accountsShownMax accounts, other than the given one, that have queues in the cluster
// of a data directory. It also reports whether the given account has ever had a queue.
func OthersWithQueues(ctx context.Context, g *cli.Global, data,
	account string) (others []string, isUsed bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, access.AdminTimeout)
	defer cancel()
	admin, err := access.Open(g, &cli.ClusterFlags{Data: data})
	if err != nil {
		return nil, false, err
	}
	defer admin.Close()
	dataKeys, _, err := admin.Client.AllDataKeys(ctx, "", "") // each account gets one with its first queue
	if err != nil {
		return nil, false, err
	}
	for _, key := range dataKeys {
		isUsed = isUsed || key.Account == account
		if key.Account == account || slices.Contains(others, key.Account) || len(others) == accountsShownMax {
			continue
		}
		names, _, err := admin.Client.ListQueues(ctx, key.Account, "", "", 1)
		if err != nil {
			return nil, false, err
		}
		if len(names) > 0 {
			others = append(others, key.Account)
		}
	}
	return others, isUsed, nil
}
