package lessons

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"chasqui/node/nodetest/browsertest"
)

// layoutFaults is a script that lists the texts of the pictures that overlap, or that leave their box or their picture.
const layoutFaults = `(() => {
  const faults = [], area = (element) => element.getBoundingClientRect(), slack = 1;
  const within = (a, b) =>
    a.left >= b.left - slack && a.right <= b.right + slack && a.top >= b.top - slack && a.bottom <= b.bottom + slack;
  const overlap = (a, b) => // the area of a text includes the space between lines
    Math.min(a.right, b.right) - Math.max(a.left, b.left) > slack &&
    Math.min(a.bottom, b.bottom) - Math.max(a.top, b.top) > Math.min(a.height, b.height) / 4;
  for (const picture of document.querySelectorAll('svg')) {
    const texts = [...picture.querySelectorAll('text')];
    const boxes = [...picture.querySelectorAll('rect.box, rect.bar, rect.caption')].map(area);
    texts.forEach((text, i) => {
      const place = area(text);
      if (!within(place, area(picture))) faults.push(text.textContent + ' is cropped');
      const mayBeInABox = !text.closest('.arrow');
      if (boxes.some((box) => overlap(place, box) && !(mayBeInABox && within(place, box)))) {
        faults.push(text.textContent + ' crosses the edge of a box');
      }
      for (const other of texts.slice(i + 1).filter((other) => overlap(place, area(other)))) {
        faults.push(text.textContent + ' overlaps ' + other.textContent);
      }
    });
  }
  if (document.documentElement.scrollWidth > innerWidth) faults.push('the page is wider than the window');
  return faults;
})()`

// eachStep is a script that returns the layout faults of all steps of a lesson's page.
const eachStep = `data.steps.flatMap((_, i) => {
  history.replaceState(null, '', '#step-' + (i + 1));
  drawAll();
  return ` + layoutFaults + `.map((fault) => 'step ' + (i + 1) + ': ' + fault);
})`

func evaluate[T any](ctx context.Context, t *testing.T, script string) T {
	t.Helper()
	result, err := chromedp.Run(ctx, chromedp.Evaluate[T](script))
	require.NoError(t, err)
	return result
}

func TestPicturesAreReadableInABrowser(t *testing.T) {
	const desktop, phone, height = 1300, 390, 900
	ctx, dir := browsertest.Start(t), t.TempDir()
	require.NoError(t, WriteAll(dir))
	check := func(path string, width int64, script string) {
		require.NoError(t, chromedp.Do(ctx, chromedp.EmulateViewport(width, height), chromedp.Navigate("file://"+path)))
		for _, fault := range evaluate[[]string](ctx, t, script) {
			t.Errorf("%s at %d px: %s", path, width, fault)
		}
	}
	for i := range All() {
		image, err := filepath.Abs(filepath.Join(pagesDir, TimelineFile(i+1)))
		require.NoError(t, err)
		check(image, desktop, layoutFaults)
		for _, width := range []int64{desktop, phone} {
			check(filepath.Join(dir, Folder(i+1), IndexFile), width, eachStep)
		}
		// The question builds on the background, so that comes first, and is not folded.
		text := evaluate[string](ctx, t, "document.getElementById('ask').innerText")
		require.Contains(t, text, fmt.Sprintf("%s\n\n%s", All()[i].Background, All()[i].Question))

		// The explanation's first step leads to the scene that shows it.
		lesson, shown := recording(t, i+1)
		scenes, err := lesson.scenes(shown)
		require.NoError(t, err)
		address := evaluate[string](ctx, t, "document.querySelector('#answer a').click(), location.hash")
		require.Equal(t, fmt.Sprintf("#step-%d", scenes[0]+1), address)
	}
}
