apiVersion: v2
name: quorate
description: A drop-in replacement for etcd that needs no operator
type: application
version: 0.1.0
appVersion: 0.1.0
keywords: [etcd, key-value, raft]
