// Package load drives a message queue and measures it: how much it takes, how long requests wait, and the time without
// service while a host is killed. The clients of [Run] wait for each answer, and those of [Steady] keep a rate.
//
// The client of the SQS API here is a bare connection with prepared requests: it shares two cores with the cluster it
// measures, so what it does not spend the cluster can. It is no model for an application; those use an AWS SDK.
package load
