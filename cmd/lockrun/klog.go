package main

import "k8s.io/klog/v2"

// client-go logs errors that it also returns, which would interrupt a command's output.
func init() { klog.SetLogger(klog.Logger{}) }
