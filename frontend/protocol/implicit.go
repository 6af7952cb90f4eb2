package protocol

// ImplicitRetentionHeader marks a CreateQueue whose MessageRetentionPeriod a command has chosen, not its user. Any
// value counts. AWS and earlier versions ignore the header, so a command need not know which service it talks to.
const ImplicitRetentionHeader = "Chasqui-Implicit-Retention"
