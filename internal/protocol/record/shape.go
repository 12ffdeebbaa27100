package record

// CheckShape checks, from lengths and magic alone, that buf holds exactly one batch. It needs no partition config.
// Validate would return the same *Error.
func CheckShape(buf []byte) error {
	_, err := singleBatch(buf)
	return err
}
