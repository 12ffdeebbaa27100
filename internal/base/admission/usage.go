package admission

import (
	"net"
	"net/netip"
)

// ipv6NetworkBits is the prefix within which a single host can choose any address (RFC 4291).
const ipv6NetworkBits = 64

// AddressOf returns the IP address of a peer, without a zone and with IPv4 unmapped, or the zero Addr if it has none.
func AddressOf(peer net.Addr) netip.Addr {
	addrPort, err := netip.ParseAddrPort(peer.String())
	if err != nil {
		return netip.Addr{}
	}
	return addrPort.Addr().Unmap().WithZone("")
}

// NetworkOf returns the addresses that count as one client with the given one: an IPv4 address alone, or the /64 of an
// IPv6 address. It returns the zero Prefix for the zero Addr.
func NetworkOf(address netip.Addr) netip.Prefix {
	address = address.Unmap()
	network, _ := address.Prefix(min(address.BitLen(), ipv6NetworkBits)) // the length is in range
	return network
}

// usage is what the unauthenticated connections of an address or of an IPv6 network hold. Victims are chosen by network
// first, so that a host cannot hide behind its many addresses, and then by address, because the pods of a Kubernetes
// node share a network.
type usage struct {
	prefix      netip.Prefix
	connections int
	bytes       int64
}

// listLocked adds s to the unauthenticated connections.
func (l *Limiter) listLocked(s *Slot) {
	s.element = l.pending.PushBack(s)
	s.host = l.retainUsageLocked(netip.PrefixFrom(s.address, s.address.BitLen()))
	s.network = s.host
	if s.address.Is6() {
		s.network = l.retainUsageLocked(NetworkOf(s.address))
	}
}

// unlistLocked removes s from the unauthenticated connections, if it is one.
func (l *Limiter) unlistLocked(s *Slot) {
	if s.element == nil {
		return
	}
	l.addBytesLocked(s, -s.bytes)
	l.pending.Remove(s.element)
	l.releaseUsageLocked(s.host)
	if s.network != s.host {
		l.releaseUsageLocked(s.network)
	}
	s.element = nil
	s.network, s.host = nil, nil
}

func (l *Limiter) retainUsageLocked(prefix netip.Prefix) *usage {
	u := l.usage[prefix]
	if u == nil {
		u = &usage{prefix: prefix}
		l.usage[prefix] = u
	}
	u.connections++
	return u
}

func (l *Limiter) releaseUsageLocked(u *usage) {
	u.connections--
	if u.connections == 0 {
		delete(l.usage, u.prefix)
	}
}

func (l *Limiter) addBytesLocked(s *Slot, n int64) {
	l.bytes += n
	s.bytes += n
	s.host.bytes += n
	if s.network != s.host {
		s.network.bytes += n
	}
}

// findOldestOfBusiestLocked returns the oldest eligible connection of the address with the most, or nil.
func (l *Limiter) findOldestOfBusiestLocked(eligible func(*Slot) bool) *Slot {
	return l.findHighestLocked(eligible, func(s *Slot) rank {
		return rank{int64(s.network.connections), int64(s.host.connections)}
	})
}

// findLargestOfHeaviestLocked returns the connection with the most bytes of the address with the most, or nil.
func (l *Limiter) findLargestOfHeaviestLocked() *Slot {
	return l.findHighestLocked(func(*Slot) bool { return true }, func(s *Slot) rank {
		return rank{s.network.bytes, s.host.bytes, s.bytes}
	})
}

// rank orders connections for eviction, most significant element first.
type rank [3]int64

func (r rank) isAbove(other rank) bool {
	for i := range r {
		if r[i] != other[i] {
			return r[i] > other[i]
		}
	}
	return false
}

// findHighestLocked returns the oldest of the eligible unauthenticated connections with the highest rank, or nil. It
// runs only at a limit, and scanning a few thousand connections costs about as much as accepting one.
func (l *Limiter) findHighestLocked(eligible func(*Slot) bool, rankOf func(*Slot) rank) (highest *Slot) {
	var best rank
	for e := l.pending.Front(); e != nil; e = e.Next() {
		s := e.Value.(*Slot)
		if r := rankOf(s); (highest == nil || r.isAbove(best)) && eligible(s) {
			highest = s
			best = r
		}
	}
	return highest
}
