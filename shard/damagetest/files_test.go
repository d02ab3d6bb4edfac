//go:build system

package damagetest

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"testing"

	"pegasus/netcore/testenv"
)

// file is a file or directory of an image. data lacks the trailing zeros.
type file struct {
	mode fs.FileMode
	size int64
	data []byte
}

// image is a directory tree in memory, by absolute path.
type image map[string]file

func readImage(root string) (image, error) {
	im := image{}
	return im, filepath.Walk(root, func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		var data []byte
		if !info.IsDir() {
			data, err = os.ReadFile(path)
		}
		im[path] = file{info.Mode(), int64(len(data)), bytes.Clone(bytes.TrimRight(data, "\x00"))}
		return err
	})
}

// capture reads a tree until it has not changed meanwhile. Of running servers, that is the state
// which a crash of all their processes would leave.
func capture(t *testing.T, root string) (im image) {
	t.Helper()
	testenv.Succeeds(t, "the files are at rest", func() (err error) {
		before := im
		if im, err = readImage(root); err == nil && !reflect.DeepEqual(im, before) {
			err = errors.New("they change")
		}
		return err
	})
	return im
}

func (im image) restore(t *testing.T, root string) {
	t.Helper()
	testenv.Must(t, os.RemoveAll(root))
	for _, path := range slices.Sorted(maps.Keys(im)) {
		if f := im[path]; f.mode.IsDir() {
			testenv.Must(t, os.Mkdir(path, f.mode.Perm()))
		} else {
			testenv.Must(t, errors.Join(os.WriteFile(path, f.data, f.mode.Perm()), os.Truncate(path, f.size)))
		}
	}
}

// numbers matches the parts of a name that differ between files of one kind.
var numbers = regexp.MustCompile(`[0-9][0-9a-f]*`)

// kinds groups the paths below a directory by their names without numbers, and then by directory.
func (im image) kinds(dir string) map[string]map[string][]string {
	kinds := map[string]map[string][]string{}
	for _, path := range slices.Sorted(maps.Keys(im)) {
		name, err := filepath.Rel(dir, path)
		if err != nil || !filepath.IsLocal(name) || name == "." {
			continue
		}
		kind, parent := numbers.ReplaceAllString(name, "N"), filepath.Dir(path)
		if kinds[kind] == nil {
			kinds[kind] = map[string][]string{}
		}
		kinds[kind][parent] = append(kinds[kind][parent], path)
	}
	return kinds
}

// positions choose one of the n files of a kind in a directory. The last log segment is the spare.
var positions = []struct {
	name  string
	index func(n int) int
}{
	{"last", func(n int) int { return n - 1 }},
	{"first", func(int) int { return 0 }},
	{"next to last", func(n int) int { return max(n-2, 0) }},
	{"middle", func(n int) int { return n / 2 }},
}

// harm is a way to damage a file.
type harm struct {
	name string
	// inPlace harms keep the length. Raft's store has no checksums that would find them.
	inPlace bool
	// whole harms also apply to directories.
	whole bool
	do    func(path string, f file) error
}

var harms = []harm{
	{name: "remove", whole: true, do: func(path string, _ file) error { return os.RemoveAll(path) }},
	{name: "empty", whole: true, do: func(path string, f file) error {
		if f.mode.IsDir() {
			return errors.Join(os.RemoveAll(path), os.Mkdir(path, f.mode.Perm()))
		}
		return os.Truncate(path, 0)
	}},
	{name: "cut half", do: func(path string, f file) error { return os.Truncate(path, int64(len(f.data)/2)) }},
	{name: "cut last byte", do: func(path string, f file) error { return os.Truncate(path, int64(len(f.data)-1)) }},
	{name: "zero half", inPlace: true, do: func(path string, f file) error {
		return errors.Join(os.Truncate(path, int64(len(f.data)/2)), os.Truncate(path, f.size))
	}},
}

// damage is one harm to one file of a kind in each directory that has that kind. So it hits
// primaries, secondaries, sole replicas and closed ones at once.
type damage struct {
	name  string
	harm  harm
	paths []string
}

// damages returns the distinct damages of one kind of file.
func (im image) damages(byDir map[string][]string, inPlace bool) (list []damage) {
	for _, at := range positions {
		for _, h := range harms {
			d := damage{name: at.name + "," + h.name, harm: h}
			for _, dir := range slices.Sorted(maps.Keys(byDir)) {
				if path := byDir[dir][at.index(len(byDir[dir]))]; h.whole || len(im[path].data) > 0 {
					d.paths = append(d.paths, path)
				}
			}
			repeats := func(o damage) bool { return o.harm.name == h.name && slices.Equal(o.paths, d.paths) }
			if len(d.paths) > 0 && (inPlace || !h.inPlace) && !slices.ContainsFunc(list, repeats) {
				list = append(list, d)
			}
		}
	}
	return list
}
