package config

import (
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Endpoint is an address with the name of its listener.
type Endpoint struct {
	Name string // in upper case
	Host string // empty means all interfaces or, if advertised, the host name
	Port int    // 0 means any free port

	Protocol SecurityProtocol
}

// Addr returns the endpoint as host:port.
func (e Endpoint) Addr() string { return net.JoinHostPort(e.Host, strconv.Itoa(e.Port)) }

// Endpoints are the addresses at which a node serves clients. A dedicated controller has none.
type Endpoints struct {
	Listen []Endpoint
	// Advertised holds the addresses advertised to clients, with the same names and order as Listen. A listener
	// missing from advertised.listeners advertises its own address, where port 0 means the bound port.
	Advertised []Endpoint
	// InterBroker is the name of the listener that brokers use.
	InterBroker string
}

// InterBrokerIndex returns the index of the inter-broker listener in Listen and Advertised, or 0 if
// InterBroker is unset.
func (e *Endpoints) InterBrokerIndex() int {
	return max(0, slices.IndexFunc(e.Listen, func(l Endpoint) bool { return l.Name == e.InterBroker }))
}

var endpointPattern = regexp.MustCompile(`^([^/]*)://\[?([0-9a-zA-Z\-%._:]*)\]?:(-?[0-9]+)$`)

// ParseEndpoints parses listeners, advertised.listeners, listener.security.protocol.map and inter.broker.listener.name
// by Kafka's rules. It omits KRaft controller listeners (controller.listener.names). It fails with an *Error that names
// the key if a value is malformed or the keys are inconsistent.
func ParseEndpoints(l Lookup) (*Endpoints, error) {
	listen, err := parseEndpointList(l, Listeners)
	if err != nil {
		return nil, err
	}
	if RoleOf(l) == ControllerOnly {
		if len(listen) > 0 && Listeners.IsSet(l) {
			return nil, &Error{
				Key: Listeners.Name, Value: listen[0].Name + "://" + listen[0].Addr(),
				Reason: "A node with process.roles=controller serves no clients, so each of its listeners must be in controller.listener.names",
			}
		}
		return &Endpoints{}, nil
	}
	if len(listen) == 0 {
		return nil, &Error{
			Key: Listeners.Name, Value: strings.Join(Listeners.In(l), ","),
			Reason: "There must be a listener for clients",
		}
	}
	if err := checkDistinctListeners(listen); err != nil {
		return nil, err
	}
	if err := setProtocols(l, listen); err != nil {
		return nil, err
	}
	advertised, err := advertisedEndpoints(l, listen)
	if err != nil {
		return nil, err
	}
	inter, err := interBrokerName(l, listen)
	if err != nil {
		return nil, err
	}
	return &Endpoints{Listen: listen, Advertised: advertised, InterBroker: inter}, nil
}

// parseEndpointList parses a list of endpoints, omitting KRaft controller listeners.
func parseEndpointList(l Lookup, key List) ([]Endpoint, error) {
	controllers := splitList(strings.ToUpper(ControllerListenerNames.raw(l)))
	var out []Endpoint
	for _, s := range key.In(l) {
		m := endpointPattern.FindStringSubmatch(s)
		if m == nil || m[1] == "" {
			return nil, &Error{Key: key.Name, Value: s, Reason: "Want NAME://host:port"}
		}
		port, err := strconv.Atoi(m[3])
		if err != nil || port < 0 || port > 65535 {
			return nil, &Error{
				Key: key.Name, Value: s,
				Reason: "The port must be between 0 and 65535",
			}
		}
		if e := (Endpoint{
			Name: strings.ToUpper(m[1]), Host: m[2],
			Port: port,
		}); !slices.Contains(controllers, e.Name) {
			out = append(out, e)
		}
	}
	return out, nil
}

// checkDistinctListeners rejects duplicate listener names, and duplicate ports unless one address is IPv4 and the
// other IPv6.
func checkDistinctListeners(listen []Endpoint) error {
	for i, e := range listen {
		for _, o := range listen[:i] {
			if o.Name == e.Name {
				return &Error{
					Key: Listeners.Name, Value: e.Name,
					Reason: "Each listener must have a different name",
				}
			}
			if o.Port == e.Port && e.Port != 0 && !differentIPFamily(o.Host, e.Host) {
				return &Error{
					Key: Listeners.Name, Value: e.Name + "://" + e.Addr(),
					Reason: "Each listener must have a different port unless exactly one listener has an IPv4 address and the other IPv6 address",
				}
			}
		}
	}
	return nil
}

func differentIPFamily(a, b string) bool {
	x, y := net.ParseIP(a), net.ParseIP(b)
	return x != nil && y != nil && (x.To4() == nil) != (y.To4() == nil)
}

// setProtocols sets the security protocol of each listener from listener.security.protocol.map.
func setProtocols(l Lookup, listen []Endpoint) error {
	protocols := make(map[string]string)
	for _, pair := range splitList(ListenerSecurityProtocolMap.In(l)) {
		name, protocol, ok := strings.Cut(pair, ":")
		if !ok {
			return &Error{
				Key: ListenerSecurityProtocolMap.Name, Value: pair,
				Reason: "Want NAME:PROTOCOL",
			}
		}
		protocols[strings.ToUpper(strings.TrimSpace(name))] = strings.ToUpper(
			strings.TrimSpace(protocol))
	}
	for i, e := range listen {
		name, ok := protocols[e.Name], false
		if name == "" {
			return &Error{
				Key:    ListenerSecurityProtocolMap.Name,
				Value:  ListenerSecurityProtocolMap.In(l),
				Reason: "No security protocol defined for listener " + e.Name,
			}
		}
		if listen[i].Protocol, ok = ParseSecurityProtocol(name); !ok {
			return &Error{Key: ListenerSecurityProtocolMap.Name, Value: name, Reason: "No such security protocol"}
		}
	}
	return nil
}

func advertisedEndpoints(l Lookup, listen []Endpoint) ([]Endpoint, error) {
	given, err := parseEndpointList(l, AdvertisedListeners)
	if err != nil {
		return nil, err
	}
	out := slices.Clone(listen)
	for i := range out {
		if h := out[i].Host; h == "0.0.0.0" || h == "::" {
			out[i].Host = ""
		}
	}
	for i, a := range given {
		at := slices.IndexFunc(out, func(e Endpoint) bool { return e.Name == a.Name })
		switch {
		case at < 0:
			return nil, &Error{
				Key: AdvertisedListeners.Name, Value: a.Name + "://" + a.Addr(),
				Reason: "There is no listener of that name",
			}
		case slices.ContainsFunc(given[:i], func(e Endpoint) bool { return e.Name == a.Name }):
			return nil, &Error{
				Key: AdvertisedListeners.Name, Value: a.Name,
				Reason: "Each listener must have a different name",
			}
		case a.Host == "0.0.0.0" || a.Host == "::":
			return nil, &Error{
				Key: AdvertisedListeners.Name, Value: a.Name + "://" + a.Addr(),
				Reason: "Cannot use a nonroutable meta-address. Use a routable IP address",
			}
		}
		out[at].Host, out[at].Port = a.Host, a.Port
	}
	return out, nil
}

// interBrokerName returns inter.broker.listener.name if it is set, otherwise the listener named after
// security.inter.broker.protocol, otherwise the first listener.
func interBrokerName(l Lookup, listen []Endpoint) (string, error) {
	has := func(name string) bool {
		return slices.ContainsFunc(listen, func(e Endpoint) bool { return e.Name == name })
	}
	if InterBrokerListenerName.IsSet(l) {
		name := strings.ToUpper(InterBrokerListenerName.In(l))
		if !has(name) {
			return "", &Error{
				Key: InterBrokerListenerName.Name, Value: name,
				Reason: "There is no listener of that name",
			}
		}
		return name, nil
	}
	protocol := Text{Brokers.Get("security.inter.broker.protocol")}
	name := protocol.In(l)
	if has(name) {
		return name, nil
	}
	if protocol.IsSet(l) && !slices.ContainsFunc(listen, func(e Endpoint) bool { return e.Protocol.String() == name }) {
		return "", &Error{Key: protocol.Name, Value: name, Reason: "There is no listener with that security protocol"}
	}
	return listen[0].Name, nil
}
