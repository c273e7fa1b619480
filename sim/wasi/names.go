package wasi

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
)

// nameHosts lets the program look its hosts up. They are in /etc/hosts, with an address for each that has
// only a name. Nothing answers requests for names, so nsswitch.conf says that there is no need to send any:
// other names are unknown at once.
func (p *Process) nameHosts() {
	p.hosts = maps.Clone(p.options.Hosts)
	var list strings.Builder
	for i, name := range slices.Sorted(maps.Keys(p.options.Hosts)) {
		if _, err := netip.ParseAddr(name); err == nil {
			continue
		}
		address := fmt.Sprintf("10.1.%d.%d", i/250, i%250+1)
		p.hosts[address] = p.options.Hosts[name]
		fmt.Fprintf(&list, "%s %s\n", address, name)
	}
	p.options.Disk.install(list.String())
}

// install makes /etc, as whoever installs a machine does, unless it is there.
func (d *Disk) install(hosts string) {
	if _, _, etc := d.lookup("/etc"); etc != nil {
		return
	}
	etc := d.create(true)
	for _, file := range [][2]string{{"hosts", hosts}, {"nsswitch.conf", "hosts: files\n"}} {
		f := d.create(false)
		f.writeAt([]byte(file[1]), 0)
		f.sync()
		etc.link(file[0], f)
	}
	etc.sync()
	d.root.link("etc", etc)
	d.root.sync()
}
