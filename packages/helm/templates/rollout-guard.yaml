{{- /*
Kubernetes itself rejects a change that would restart a pod while another is down. Unlike the check of an upgrade, this also covers
what renders no template: rollbacks, `kubectl rollout restart` and Argo CD. A pre-rollback hook cannot do that, because its failure
leaves the release pending, which blocks the repair.
*/ -}}
{{- if and (ne (toString .Values.rolloutGuard) "false") (semverCompare ">=1.30-0" .Capabilities.KubeVersion.Version) -}}
{{- $name := printf "%s.%s" (include "caudal.name" .) .Release.Namespace -}}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "caudal.labels" . | nindent 4 }}
spec:
  matchConstraints:
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: {{ .Release.Namespace | quote }}
    resourceRules:
      - apiGroups: [apps]
        apiVersions: [v1]
        resources: [statefulsets]
        resourceNames: [{{ include "caudal.name" . | quote }}]
        operations: [UPDATE]
  variables:
    - name: wasRolling
      expression: oldObject.spec.updateStrategy.type == 'RollingUpdate'
    - name: restartsPods
      expression: object.spec.updateStrategy.type == 'RollingUpdate' && (!variables.wasRolling || object.spec.template != oldObject.spec.template)
    - name: hasQuorumToLose
      expression: object.spec.replicas > 1 && oldObject.spec.replicas > 1
    # Kubernetes omits a count of zero.
    - name: unready
      expression: oldObject.spec.replicas - oldObject.status.?readyReplicas.orValue(0)
    # Updates begin with the highest pod. If one has gone no further, that pod is the broken one, and is replaced first again.
    - name: stoppedAtHighestPod
      expression: >-
        variables.wasRolling && variables.unready == 1 &&
        oldObject.status.?updatedReplicas.orValue(0) == 1 && oldObject.status.?currentReplicas.orValue(0) == oldObject.spec.replicas - 1
  validations:
    - expression: "!variables.restartsPods || !variables.hasQuorumToLose || variables.unready <= 0 || variables.stoppedAtHighestPod"
      message: >-
        cannot restart pods while one is not ready, because writes can stop: wait until all are ready, or repair that pod with
        `helm upgrade` and the value repairRevision
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "caudal.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
{{- end }}
