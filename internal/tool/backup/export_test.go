package backup

var RestoreFiles = (*Manifest).restoreFiles
