// Package preview declares the features that the compatibility policy does not freeze yet.
//
// The declaration of each of their commands, configs and metrics names its Feature, which marks it in the help and in the reference
// pages. To end a preview, delete its constant and the uses that the compiler reports, and update docs/reference/compatibility.md.
package preview

// A Feature is the name of a preview, as it is written inside a sentence.
type Feature string

// The features that are previews.
const (
	OnlineBackup  Feature = "the online backup"
	TieredStorage Feature = "tiered storage"
	Kerberos      Feature = "Kerberos authentication"
)

// Notice returns the sentence that ends the description of each command, config and metric of the feature.
func (f Feature) Notice() string {
	return "Preview: this is part of " + string(f) + ", and may change in a minor release."
}
