apiVersion: v2
name: holdfast
description: Holdfast's coordinators, for named locks, elections and resume keys
type: application
version: 0.7.0
appVersion: 0.7.0
# The watchdog is a sidecar container.
kubeVersion: ">=1.29.0-0"
