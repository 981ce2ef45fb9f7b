apiVersion: v2
name: dfs
description: A distributed store for S3 objects, file systems and virtual disks
type: application
version: 0.10.0
appVersion: "0.10.0"
kubeVersion: ">=1.25.0-0"
