package report

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/linearizability"
	"chasqui/sim/bugs"
)

func TestEveryRuleHasWords(t *testing.T) {
	rules := slices.Concat(simulatorRules(t), rulesIn(t, "../../chaos"))
	require.Subset(t, rules, []string{"drains", "hosts-ready", "journal-verifies"})
	require.Empty(t, slices.DeleteFunc(rules, func(rule string) bool { return ruleWords[rule] != "" }),
		"these rules need a text in sim/report/rules.go")
	require.Contains(t, Promise("new-rule"), "new-rule")
}

// A hunt for a rule that was renamed would use all its CPU time, and then report that it has missed the bug.
func TestInjectedBugsNameRulesThatExist(t *testing.T) {
	rules := simulatorRules(t)
	all, err := bugs.All()
	require.NoError(t, err)
	for _, bug := range all {
		for _, rule := range bug.Rules() {
			if rule != "" && !slices.Contains(rules, rule) {
				t.Errorf("sim/bugs/patches/%s.patch names the rule %q, which no checker reports", bug.Name, rule)
			}
		}
	}
}

// simulatorRules returns the rules that a run of the simulator can violate.
func simulatorRules(t *testing.T) []string {
	rules := append(rulesIn(t, ".."), string(linearizability.Miscounted))
	for _, rule := range slices.Concat(linearizability.Rules(), linearizability.AuditRules(),
		linearizability.TrailRules()) {
		rules = append(rules, string(rule))
	}
	return rules
}

// rulesIn finds the rules below a folder: constants whose names begin with "rule", and literals that are reported.
func rulesIn(t *testing.T, folder string) (rules []string) {
	t.Helper()
	names := regexp.MustCompile(`^([Rr]ule[A-Z]\w*|Violate|ViolateAlways|Await|Do|BeginTask)$`)
	add := func(name *ast.Ident, value ast.Expr) {
		if literal, ok := value.(*ast.BasicLit); ok && literal.Kind == token.STRING && names.MatchString(name.Name) {
			rules = append(rules, strings.Trim(literal.Value, `"`))
		}
	}
	require.NoError(t, filepath.WalkDir(folder, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		for node := range ast.Preorder(file) {
			switch node := node.(type) {
			case *ast.ValueSpec:
				for i, value := range node.Values {
					add(node.Names[i], value)
				}
			case *ast.CallExpr:
				if method, ok := node.Fun.(*ast.SelectorExpr); ok && len(node.Args) > 0 {
					add(method.Sel, node.Args[0])
				}
			}
		}
		return nil
	}))
	return rules
}
