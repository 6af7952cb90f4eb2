package topics

// DeliverQueued lets tests stand in for the server of a subscription.
var DeliverQueued = (*Service).deliverQueued
