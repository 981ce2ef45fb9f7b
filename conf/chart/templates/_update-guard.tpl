{{- /* The update guard keeps a rolling update from deleting a pod while another is not ready.

With `podManagementPolicy: Parallel`, the StatefulSet controller waits only for the pods with higher ordinals, unless the feature gate
MaxUnavailableStatefulSet is on, and never for those of another StatefulSet.  It ignores disruption budgets.  An installed release
could not change to the alternatives.  `podManagementPolicy` is immutable, and a server-side apply cannot set `OnDelete`, because it
leaves the default `rollingUpdate` in place.

So files/pre-stop.sh keeps a deleted pod running.  The guard goes further: its admission policies reject the controller's deletions,
which that repeats until they succeed.  They belong to no namespace, so the guard is optional. */}}

{{- /* What the names of the policies begin with, or nothing if the store has none. */}}
{{- define "dfs.updateGuard" -}}
{{- if and .Values.updateGuard (include "dfs.hasSeveralPods" .) -}}
{{- if semverCompare "<1.30.0-0" .Capabilities.KubeVersion.Version }}
{{- fail "updateGuard needs Kubernetes 1.30" }}
{{- end -}}
dfs-updates{{ if not .Values.manifestLayout }}.{{ .Release.Namespace }}.{{ include "dfs.name" . }}{{ end }}
{{- end }}
{{- end }}

{{- /* The guard reads only StatefulSets with this label.  Once the last binding for their kind has gone, the API server keeps its view
of them until it restarts (kubernetes/kubernetes#130887).  The label goes before the binding, so that view holds up no later update. */}}
{{- define "dfs.guardLabel" -}}
{{- if include "dfs.updateGuard" . }}
dfs/update-guard: {{ include "dfs.name" . | quote }}
{{- end }}
{{- end }}

{{- /* A policy for the deletions of this store's pods, and its binding.  It takes a dict with `root`, `name`, `paramKind`, `paramLabels`
and `rules`, of which the last three are YAML.  Each object with those labels is `params` in turn, and all must pass. */}}
{{- define "dfs.deletionPolicy" -}}
{{- $ := .root -}}
{{- $name := printf "%s.%s" (include "dfs.updateGuard" $) .name -}}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels: {{- include "dfs.labels" $ | nindent 4 }}
  annotations: {argocd.argoproj.io/sync-wave: "-1"}
spec:
  paramKind: {{ .paramKind }}
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [DELETE], resources: [pods]}
    {{- if not $.Values.manifestLayout }}
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: {{ quote $.Release.Namespace }}}
    {{- end }}
    objectSelector:
      matchLabels: {{- include "dfs.selector" $ | nindent 8 }}
      {{- if $.Values.manifestLayout }}
      matchExpressions:
        - {key: app.kubernetes.io/instance, operator: DoesNotExist}
      {{- end }}
  matchConditions:
    - name: is-of-this-store
      expression: oldObject.metadata.name.matches('^{{ include "dfs.podPattern" $ }}$')
    # The controller's user depends on the distribution.  But kubectl, the garbage collector and the deletion of a namespace
    # give a propagation policy, and the loss of a node and a preemption first mark the pod.
    - name: is-an-update
      expression: >-
        !has(request.options.propagationPolicy) &&
        !oldObject.status.?conditions.orValue([]).exists(c, c.type == 'DisruptionTarget' && c.status == 'True')
    - name: stops-a-process
      expression: >-
        !has(oldObject.metadata.deletionTimestamp) && oldObject.status.phase == 'Running' &&
        !oldObject.status.?containerStatuses.orValue([]).exists(c, c.name == 'dfs' && !has(c.state.running))
  {{- .rules | nindent 2 }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels: {{- include "dfs.labels" $ | nindent 4 }}
  annotations: {argocd.argoproj.io/sync-wave: "-1"}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
  paramRef:
    parameterNotFoundAction: Allow
    selector:
      matchLabels: {{- .paramLabels | nindent 8 }}
{{- end }}

{{- /* Pods that are not ready are left to the other policy.  Here they would wait for one another forever when they are scaled away. */}}
{{- define "dfs.rulesForPods" -}}
validations:
  - expression: >-
      !oldObject.status.?conditions.orValue([]).exists(c, c.type == 'Ready' && c.status == 'True') ||
      params.metadata.name == oldObject.metadata.name || !params.metadata.name.matches('^{{ include "dfs.podPattern" . }}$') ||
      !has(params.metadata.deletionTimestamp) &&
      params.status.?conditions.orValue([]).exists(c, c.type == 'Ready' && c.status == 'True')
    messageExpression: "'the update waits until ' + params.metadata.name + ' is ready'"
{{- end }}

{{- define "dfs.rulesForStatefulSets" -}}
variables:
  - name: isReady
    expression: oldObject.status.?conditions.orValue([]).exists(c, c.type == 'Ready' && c.status == 'True')
  - name: isMember
    expression: oldObject.metadata.name.matches('^' + params.metadata.name + '-[0-9]+$')
  # Only a pod's own StatefulSet shows that it is being scaled away, so the other one holds back only ready pods.
  - name: isExempt
    expression: >-
      variables.isMember ? int(oldObject.metadata.name.substring(size(params.metadata.name) + 1)) >= params.spec.replicas : !variables.isReady
validations:
  # The policy for pods cannot see one that is missing, or that the controller has only just created.
  - expression: >-
      variables.isExempt || params.status.?readyReplicas.orValue(0) + (variables.isReady ? 0 : 1) >= params.spec.replicas
    messageExpression: "'the update waits until the pods of ' + params.metadata.name + ' are ready'"
  # Without an order, each of the two StatefulSets could stop a pod in the same moment.
  - expression: >-
      params.metadata.name != '{{ include "dfs.name" . }}' || variables.isMember || variables.isExempt ||
      params.status.?observedGeneration.orValue(0) == params.metadata.generation &&
      params.status.?updatedReplicas.orValue(0) >= params.spec.replicas
    messageExpression: "'the update waits until the pods of ' + params.metadata.name + ' have been replaced'"
{{- end }}
