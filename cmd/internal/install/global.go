package install

import (
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

const globalSetting = "routing-listen"

// globalListen returns the listen address of a new node's global endpoint, or "" if it has none.
func (g *generator) globalListen(n Node) string {
	if given := g.Settings[globalSetting]; len(given) > 0 {
		return given[0]
	}
	model := g.model(n.Region)
	switch {
	case model == nil || model.Global == "":
		if len(g.peers()) == 1 {
			return ""
		}
	case strings.HasPrefix(model.Global, ":") && model.Global != model.proposeGlobal() && !g.InPlace:
		return model.Global // the operator's choice
	}
	return n.listen(globalPort)
}

// globalAddress returns the address at which clients reach that endpoint, or "".
func (g *generator) globalAddress(n Node) string {
	if _, number, err := net.SplitHostPort(g.globalListen(n)); err == nil {
		return net.JoinHostPort(n.Host, number)
	}
	return ""
}

// proposeGlobal returns the listen address that the node would have got in a deployment of several regions.
func (m *member) proposeGlobal() string {
	host, api, _ := net.SplitHostPort(m.API)
	number := defaultPorts[globalPort]
	if first, err := strconv.Atoi(api); err == nil && strings.HasSuffix(m.Operations, ":"+strconv.Itoa(first+int(opsPort))) {
		number = first + int(globalPort)
	}
	return net.JoinHostPort(host, strconv.Itoa(number))
}

// openGlobalEndpoints gives the existing nodes a global endpoint when a region is added, unless its port is among those taken.
func (g *generator) openGlobalEndpoints(taken map[string]string) error {
	if len(g.existing) == 0 || !slices.ContainsFunc(g.Nodes, func(n Node) bool { return g.model(n.Region).Region != n.Region }) {
		return nil
	}
	for i := range g.existing {
		m := &g.existing[i]
		if m.Global != "" {
			continue
		}
		listen, path := m.proposeGlobal(), filepath.Join(m.dir, configFile)
		address := m.reachable(listen, globalPort)
		if taken[address] != "" {
			g.result.WithoutGlobalEndpoint = append(g.result.WithoutGlobalEndpoint, path)
			continue
		}
		taken[address], m.Global = m.Name, listen
		s := m.settings()
		s.set(globalSetting, text(listen))
		if err := g.rewrite(m, s); err != nil {
			return err
		}
		g.result.Opened = append(g.result.Opened, path)
	}
	return nil
}
