package kerberos

import (
	"errors"
	"fmt"
	"time"

	"github.com/jcmturner/gokrb5/v8/iana/errorcode"
	"github.com/jcmturner/gokrb5/v8/messages"

	"github.com/travisjeffery/jocko/internal/security/renewal"
)

var errWrongKey = errors.New("the key in the keytab differs from the key that the KDC has: install the principal's current keytab")

// wrongKeyWait is the first wait after a KDC has rejected a key. Active Directory counts such logins towards a lockout, and Microsoft's
// security baseline resets that count after 15 minutes.
const wrongKeyWait = 20 * time.Minute

// missingKeyError reports that the KDC has selected an encryption type for which the keytab has no key.
type missingKeyError struct{ encryptionType int32 }

func (e missingKeyError) Error() string {
	t, _ := findEncryptionType(e.encryptionType)
	return fmt.Sprintf("the KDC uses the encryption type %s for this principal, but the keytab has no usable key of that type", t.names[0])
}

// outageError reports that no KDC of a realm has served a request.
type outageError struct{ error }

// kdcError is a KDC's rejection of a request.
type kdcError struct {
	code    int32
	details []byte // the field e-data
}

func (e kdcError) Error() string {
	switch e.code {
	case errorcode.KDC_ERR_PREAUTH_FAILED:
		return errWrongKey.Error()
	case errorcode.KDC_ERR_C_PRINCIPAL_UNKNOWN:
		return "the KDC does not know this principal"
	case errorcode.KDC_ERR_S_PRINCIPAL_UNKNOWN:
		return "the KDC does not know this principal: check the broker's host name, sasl.kerberos.service.name, and the section " +
			"[domain_realm] of krb5.conf"
	case errorcode.KDC_ERR_CLIENT_REVOKED:
		return "the KDC has locked or disabled this account"
	case errorcode.KDC_ERR_KEY_EXPIRED:
		return "the password of this account has expired: change it, and install a new keytab"
	case errorcode.KRB_AP_ERR_SKEW:
		return "the clocks of this host and of the KDC differ too much"
	}
	return "the KDC responded with the error " + errorcode.Lookup(e.code)
}

// decodeKDCError returns the error in a KDC's reply. ok is false if the reply is another message.
func decodeKDCError(reply []byte) (_ kdcError, ok bool) {
	var rejection messages.KRBError
	ok = rejection.Unmarshal(reply) == nil
	return kdcError{code: rejection.ErrorCode, details: rejection.EData}, ok
}

func hasKDCCode(err error, code int32) bool {
	rejection, ok := errors.AsType[kdcError](err)
	return ok && rejection.code == code
}

// markRefusal adds the wait that must follow a failed request for a ticket. err may be nil.
func markRefusal(err error) error {
	switch {
	case err == nil, errors.As(err, new(outageError)), errors.As(err, new(*renewal.Error)): // The last is a failure of the TGT.
		return err
	case errors.Is(err, errWrongKey), hasKDCCode(err, errorcode.KDC_ERR_PREAUTH_FAILED):
		return renewal.Refused(err, wrongKeyWait)
	}
	return renewal.Refused(err, renewal.SettingsWait)
}
