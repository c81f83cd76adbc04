apiVersion: v2
name: quorate
description: A Quorate cluster for leader election, locks and coordination
type: application
version: 0.2.0
appVersion: 0.2.0
# Earlier versions ignore nodeTaintsPolicy.
kubeVersion: ">=1.26.0-0"
