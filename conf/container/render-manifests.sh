#!/bin/sh
# Usage: render-manifests.sh HELM DIRECTORY
# Renders the manifests of dfs and of its CSI driver from the Helm chart into that directory.
set -eu
helm=$1 directory=$2 chart=$(dirname "$0")/../chart

# Usage: render FILE HEADING OPTION...
render() {
    file=$1 heading=$2
    shift 2
    text=$(KUBECONFIG=/dev/null "$helm" template dfs "$chart" --values "$chart/values-of-manifests.yaml" "$@")
    {
        echo "# $heading"
        echo '# Replace the image with the name under which you have pushed it.  "make manifests" renders this file from conf/chart.'
        printf '%s\n' "$text" | sed '1d; /^# Source: /d; /^$/d'
    } >"$directory/$file"
}

render kubernetes.yaml 'Three nodes with three replicas, and S3 at the service dfs-s3.  docs/containers.md creates the secret.' \
    --show-only templates/network.yaml --show-only templates/pods.yaml
render kubernetes-volumes.yaml 'Further volume servers for the cluster of kubernetes.yaml.  Raise "replicas" to grow.' \
    --show-only templates/volume-servers.yaml
render csi.yaml 'The CSI driver for kubernetes.yaml in the namespace default.  docs/kubernetes.md creates its secrets.' \
    --set csi.enabled=true --show-only templates/csi.yaml
