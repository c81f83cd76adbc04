apiVersion: v2
name: quorate
description: A Quorate cluster for leader election, locks and coordination
type: application
version: 0.2.0
appVersion: 0.2.0
kubeVersion: ">=1.25.0-0"
