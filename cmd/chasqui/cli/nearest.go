package cli

import "strings"

// Nearest returns which of the known names the user probably meant by one that is misspelt, or "". A third of its
// letters may be wrong.
func Nearest(given string, known []string) (found string) {
	least := (len(given)+1)/3 + 1
	for _, name := range known {
		if d := distance(given, name); d < least {
			least, found = d, name
		}
	}
	return found
}

// distance returns how many letters must be put in, taken out or replaced to make one name of the other (Levenshtein).
// Capitals are as good as small letters.
func distance(a, b string) int {
	a, b = strings.ToLower(a), strings.ToLower(b)
	row := make([]int, len(b)+1) // how far the beginning of a is from each beginning of b
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		before := row[0]
		row[0] = i + 1
		for j := range len(b) {
			replaced := before
			if a[i] != b[j] {
				replaced++
			}
			before = row[j+1]
			row[j+1] = min(replaced, before+1, row[j]+1)
		}
	}
	return row[len(b)]
}
