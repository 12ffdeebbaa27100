package kerberos

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/jcmturner/gokrb5/v8/iana/adtype"
	"github.com/jcmturner/gokrb5/v8/iana/flags"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
)

// findRealmsBetween returns the realms through which the users of one realm reach another, in order and without those two. They come from
// the section capaths of krb5.conf or, if that has no entry, from the hierarchy of the names.
func (c *krb5Config) findRealmsBetween(from, to string) []string {
	if len(c.profile["capaths "+from+" "+to]) == 0 {
		return walkHierarchy(from, to)
	}
	// As in Java, an entry may omit the way to its own first realm, if another entry has that.
	var path []string
	for target := to; ; target = path[0] {
		listed := slices.DeleteFunc(strings.Fields(strings.Join(c.profile["capaths "+from+" "+target], " ")), func(realm string) bool {
			return realm == "." || realm == from || realm == to || slices.Contains(path, realm)
		})
		if len(listed) == 0 {
			return path
		}
		path = append(listed, path...)
	}
}

// walkHierarchy returns the realms on the way up from one name to the part that it shares with another, and down again (RFC 4120, section
// 1.2). For A.EXAMPLE.COM and B.ORG, these are EXAMPLE.COM, COM and ORG.
func walkHierarchy(from, to string) []string {
	withAncestors := func(realm string) (realms []string) {
		for hasParent := true; hasParent; _, realm, hasParent = strings.Cut(realm, ".") {
			realms = append(realms, realm)
		}
		return realms
	}
	up, down := withAncestors(from), withAncestors(to)
	if i := slices.IndexFunc(up, func(realm string) bool { return slices.Contains(down, realm) }); i >= 0 {
		up, down = up[:i+1], down[:slices.Index(down, up[i])]
	}
	slices.Reverse(down)
	return slices.DeleteFunc(slices.Concat(up, down), func(realm string) bool { return realm == from || realm == to })
}

// checkTransitedRealms returns an error if a ticket has come through a realm that may not vouch for its client, unless the service's KDC
// has checked the path itself (RFC 4120, section 2.7).
func (a *Acceptor) checkTransitedRealms(ticket *messages.EncTicketPart) error {
	// Active Directory never sets the flag. Its KDCs instead check which realms each trust may name (MS-PAC, section 4.1.2.3).
	if types.IsFlagSet(&ticket.Flags, flags.TransitedPolicyChecked) || isFromActiveDirectory(ticket) {
		return nil
	}
	allowed := append(a.config.findRealmsBetween(ticket.CRealm, a.service.Realm), ticket.CRealm, a.service.Realm)
	for _, realm := range decodeTransitedRealms(ticket, a.service.Realm) {
		if !slices.Contains(allowed, realm) {
			return fmt.Errorf("the ticket has passed through the realm %.256q, which is not on the path from %.256q to %s",
				realm, ticket.CRealm, a.service.Realm)
		}
	}
	return nil
}

// decodeTransitedRealms expands the abbreviations in a ticket's list of realms (RFC 4120, section 3.3.3.2). A name that ends with a dot
// continues with the previous name, and an empty name stands for the hierarchy between its neighbours.
func decodeTransitedRealms(ticket *messages.EncTicketPart, serviceRealm string) (realms []string) {
	encoded := strings.TrimSuffix(string(ticket.Transited.Contents), "\x00")
	if encoded == "" {
		return nil
	}
	previous, hasGap := ticket.CRealm, false
	for _, realm := range append(strings.Split(encoded, ","), serviceRealm) {
		if realm = strings.TrimPrefix(realm, " "); realm == "" {
			hasGap = true
			continue
		}
		if strings.HasSuffix(realm, ".") {
			realm += previous
		}
		if hasGap {
			realms = append(realms, walkHierarchy(previous, realm)...)
		}
		realms, previous, hasGap = append(realms, realm), realm, false
	}
	return realms
}

// isFromActiveDirectory reports whether a ticket has a privilege attribute certificate (PAC) with a user's logon information. Only a KDC can
// add a PAC, and that of MIT Kerberos has no such information.
func isFromActiveDirectory(ticket *messages.EncTicketPart) bool {
	for _, container := range ticket.AuthorizationData {
		var entries types.AuthorizationData
		if container.ADType != adtype.ADIfRelevant || entries.Unmarshal(container.ADData) != nil {
			continue
		}
		for _, entry := range entries {
			if entry.ADType == adtype.ADWin2KPAC && hasLogonInformation(entry.ADData) {
				return true
			}
		}
	}
	return false
}

// hasLogonInformation searches the table of a PAC's buffers (MS-PAC, sections 2.3 and 2.4). The PAC begins with their number, and each
// row with a buffer's type.
func hasLogonInformation(pac []byte) bool {
	const headerSize, rowSize, logonInformation = 8, 16, 1
	if len(pac) < headerSize {
		return false
	}
	rows := pac[headerSize:]
	for left := binary.LittleEndian.Uint32(pac); left > 0 && len(rows) >= rowSize; left, rows = left-1, rows[rowSize:] {
		if binary.LittleEndian.Uint32(rows) == logonInformation {
			return true
		}
	}
	return false
}
