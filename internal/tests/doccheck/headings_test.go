package doccheck

import (
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
)

// Comments, errors and logs send their readers to the manual.
func TestSourceNamesExistingPages(t *testing.T) {
	t.Chdir(root)
	pages := markdownPages(t)
	for path, source := range filesMatching(t, "*.go", "*/*.go", "internal/cmd/*/*.go", "internal/recipes/*.go", "internal/refqueue/*.go") {
		for _, mention := range pageMention.FindAllStringSubmatch(source, -1) {
			page, anchor := pages[filepath.FromSlash(mention[2])], mention[3]
			assert.True(t, page != "" && (anchor == "" || slices.Contains(anchorsOf(page), anchor)), "%s: %s", path, mention[0])
		}
	}
}

func TestManualHeadingsAreNotSlugs(t *testing.T) {
	t.Chdir(root)
	slug := regexp.MustCompile(`^[a-z0-9]+(-[a-z0-9]+)+$`)
	var slugs []string
	for _, page := range markdownPages(t) {
		for _, heading := range markdownHeading.FindAllStringSubmatch(proseOf(page), -1) {
			if slug.MatchString(heading[1]) {
				slugs = append(slugs, heading[1])
			}
		}
	}
	assert.Empty(t, slugs)
}
