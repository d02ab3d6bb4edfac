package site

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"pegasus/conf/onebox"
	"pegasus/netcore/testenv"
)

// tools replace the commands of the manual that would change the machine. Each gets the host that
// runs it, which is nil for the workstation, and the arguments that are not options. `sudo` only
// runs its command. `make package-test` tests the real package and its services.
var tools = map[string]func(s *Site, h *Host, args []string) (string, error){
	// ssh runs a script on a host.
	"ssh": func(s *Site, _ *Host, args []string) (string, error) {
		h, err := s.host(args[0])
		if err != nil {
			return "", err
		}
		return h.Try(args[1:]...)
	},
	// scp copies files of the workstation into a directory of a host, and redirects their paths.
	"scp": func(s *Site, _ *Host, args []string) (string, error) {
		name, dir, _ := strings.Cut(args[len(args)-1], ":/")
		h, err := s.host(name)
		if err != nil {
			return "", err
		}
		for _, file := range args[:len(args)-1] {
			text, err := os.ReadFile(s.Path(file))
			if err != nil {
				return "", err
			}
			if err := os.WriteFile(filepath.Join(h.Path(dir), filepath.Base(file)), []byte(h.redirect(string(text))), 0o600); err != nil {
				return "", err
			}
		}
		return "", nil
	},
	// systemctl starts and stops the servers as child processes. daemon-reload does nothing.
	"systemctl": func(_ *Site, h *Host, args []string) (_ string, err error) {
		for _, unit := range args[1:] {
			r := Role(strings.TrimPrefix(unit, "pegasus-"))
			switch args[0] {
			case "start", "enable":
				err = errors.Join(err, h.start(r))
			case "stop", "disable":
				err = errors.Join(err, h.stop(r, syscall.SIGTERM))
			case "restart":
				err = errors.Join(err, h.stop(r, syscall.SIGTERM), h.start(r))
			default:
				err = fmt.Errorf("systemctl %s has no stand-in", args[0])
			}
		}
		return "", err
	},
	// apt installs a package, which is a link in the host's root to a folder with programs. As with
	// dpkg, the configuration and the running servers stay.
	"apt": func(_ *Site, h *Host, args []string) (string, error) {
		return h.Try("ln -sfn $(readlink -e", args[len(args)-1], ")", programs)
	},
}

// toolScript passes a call of a tool to the test process. Each call has a pipe for its reply.
const toolScript = `#!/bin/bash
[ "${0##*/}" != sudo ] || { [ "$1" != -u ] || shift 2; exec "$@"; }
mkfifo "$SITE/tools/reply$$"
IFS=$'\t' call=("reply$$" "$SITE_HOST" "${0##*/}" "$@")
echo "${call[*]}" >"$SITE/tools/calls"
{ read -r status; cat; } <"$SITE/tools/reply$$"
rm "$SITE/tools/reply$$"
exit "$status"
`

func (s *Site) installTools() {
	s.t.Helper()
	testenv.Must(s.t, os.MkdirAll(s.Path("tools", "programs"), 0o700))
	for _, folder := range []string{"conf/pegasus-onebox", "clientlib/pegasus-shell"} {
		testenv.Must(s.t, os.Symlink(onebox.Program(s.t, folder), s.Path("tools", "programs", filepath.Base(folder))))
	}
	testenv.Must(s.t, os.WriteFile(s.Path("tools", "sudo"), []byte(toolScript), 0o700))
	for name := range tools {
		testenv.Must(s.t, os.Symlink("sudo", s.Path("tools", name)))
	}
	testenv.Must(s.t, syscall.Mkfifo(s.Path("tools", "calls"), 0o600))
	calls, err := os.OpenFile(s.Path("tools", "calls"), os.O_RDWR, 0)
	testenv.Must(s.t, err)
	s.t.Cleanup(func() { calls.Close() })
	go func() {
		for lines := bufio.NewScanner(calls); lines.Scan(); {
			go s.serveTool(strings.Split(lines.Text(), "\t")) // ssh may call another tool
		}
	}()
}

func (s *Site) serveTool(call []string) {
	reply, name, args := call[0], call[2], call[3:]
	if name != "ssh" {
		args = slices.DeleteFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "-") })
	}
	h, _ := s.host(call[1]) // nil for the workstation
	out, err := tools[name](s, h, args)
	out = "0\n" + out
	if err != nil {
		out = fmt.Sprintln("1\n", err)
	}
	_ = os.WriteFile(s.Path("tools", reply), []byte(out), 0o600) // fails only if the caller has ended
}

// host finds a host by its name or IP address, with or without a user.
func (s *Site) host(name string) (*Host, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if h := s.named[strings.TrimPrefix(name, "root@")]; h != nil {
		return h, nil
	}
	return nil, fmt.Errorf("the site has no host %q", name)
}
