package bugs

import (
	"fmt"
	"strings"
)

// tableHead begins the table.
const tableHead = `| bug | what it breaks | part | rule |
|---|---|---|---|
`

// Markdown returns a table of the bugs, with links from a folder beside sim. It fails if All fails.
func Markdown() (string, error) {
	all, err := All()
	if err != nil {
		return "", err
	}
	var page strings.Builder
	page.WriteString(tableHead)
	for _, bug := range all {
		if !bug.Aid() {
			fmt.Fprintf(&page, "| [%s](../sim/bugs/patches/%s.patch) | %s | %s | %s |\n",
				bug.Name, bug.Name, strings.ReplaceAll(bug.Description, "|", `\|`), bug.Part(), bug.Finder())
		}
	}
	return page.String(), nil
}
