package cluster

// DefaultAccount is the account ID of a deployment that has not chosen one.
const DefaultAccount = "000000000000"
