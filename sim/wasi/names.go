package wasi

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
)

// setUpHosts makes Options.Hosts resolvable through /etc/hosts, assigning an address to each name.
// There is no DNS server, so nsswitch.conf disables DNS and other names fail immediately.
func (p *Process) setUpHosts() {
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
	p.options.Disk.installEtc(list.String())
}

// installEtc creates /etc, unless it exists.
func (d *Disk) installEtc(hosts string) {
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
