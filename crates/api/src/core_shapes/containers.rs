//! The schemas of containers.

use super::{boolean, int_or_text, int32, int64, list, list_by, map, quantity, set, shapes, text};

// Each `name { field: schema, .. }` defines a function `name()` that returns the schema of a Kubernetes object.
// `field!` is required, and `=> value` is a default. `list_by` is a list that is unique by the given keys, and
// `set` a list of unique values. Kubernetes types with the same fields share one definition.
shapes! {
    key_selector { key!: text(), name: text() => "", optional: boolean() }
    field_ref { apiVersion: text(), fieldPath!: text() }
    file_key_selector { key!: text(), optional: boolean() => false, path!: text(), volumeName!: text() }
    resource_field_ref { containerName: text(), divisor: quantity(), resource!: text() }
    env_var_source {
        configMapKeyRef: key_selector(), fieldRef: field_ref(), fileKeyRef: file_key_selector(),
        resourceFieldRef: resource_field_ref(), secretKeyRef: key_selector(),
    }
    env_var { name!: text(), value: text(), valueFrom: env_var_source() }
    env_source { name: text() => "", optional: boolean() }
    env_from_source { configMapRef: env_source(), prefix: text(), secretRef: env_source() }
    exec_action { command: list(text()) }
    name_and_value { name!: text(), value!: text() }
    http_get_action {
        host: text(), httpHeaders: list(name_and_value()), path: text(), port!: int_or_text(),
        protocol: text(), scheme: text(),
    }
    sleep_action { seconds!: int64() }
    tcp_socket_action { host: text(), port!: int_or_text() }
    lifecycle_handler {
        exec: exec_action(), httpGet: http_get_action(), sleep: sleep_action(),
        tcpSocket: tcp_socket_action(),
    }
    lifecycle { postStart: lifecycle_handler(), preStop: lifecycle_handler(), stopSignal: text() }
    grpc_action { mode: text(), port!: int32(), service: text() => "" }
    probe {
        exec: exec_action(), failureThreshold: int32(), grpc: grpc_action(), httpGet: http_get_action(),
        initialDelaySeconds: int32(), periodSeconds: int32(), successThreshold: int32(),
        tcpSocket: tcp_socket_action(), terminationGracePeriodSeconds: int64(), timeoutSeconds: int32(),
    }
    container_port {
        containerPort!: int32(), hostIP: text(), hostPort: int32(), name: text(), protocol: text() => "TCP",
    }
    resize_policy { resourceName!: text(), restartPolicy!: text() }
    resource_claim { name!: text(), request: text() }
    resource_requirements {
        claims: list_by(&["name"], resource_claim()), limits: map(quantity()), requests: map(quantity()),
    }
    restart_exit_codes { operator!: text(), values: set(int32()) }
    restart_rule { action!: text(), exitCodes: restart_exit_codes() }
    security_profile { localhostProfile: text(), type!: text() }
    capabilities { add: list(text()), drop: list(text()) }
    se_linux_options { level: text(), role: text(), type: text(), user: text() }
    windows_options {
        gmsaCredentialSpec: text(), gmsaCredentialSpecName: text(), hostProcess: boolean(),
        runAsUserName: text(),
    }
    security_context {
        allowPrivilegeEscalation: boolean(), appArmorProfile: security_profile(),
        capabilities: capabilities(), privileged: boolean(), procMount: text(),
        readOnlyRootFilesystem: boolean(), runAsGroup: int64(), runAsNonRoot: boolean(), runAsUser: int64(),
        seLinuxOptions: se_linux_options(), seccompProfile: security_profile(),
        windowsOptions: windows_options(),
    }
    volume_device { devicePath!: text(), name!: text() }
    volume_mount {
        bindMountOptions: set(text()), mountPath!: text(), mountPropagation: text(), name!: text(),
        readOnly: boolean(), recursiveReadOnly: text(), subPath: text(), subPathExpr: text(),
    }
    container {
        args: list(text()), command: list(text()), env: list_by(&["name"], env_var()),
        envFrom: list(env_from_source()), image: text(), imagePullPolicy: text(), lifecycle: lifecycle(),
        livenessProbe: probe(), name!: text(),
        ports: list_by(&["containerPort", "protocol"], container_port()), readinessProbe: probe(),
        resizePolicy: list(resize_policy()), resources: resource_requirements(), restartPolicy: text(),
        restartPolicyRules: list(restart_rule()), securityContext: security_context(), startupProbe: probe(),
        stdin: boolean(), stdinOnce: boolean(), terminationMessagePath: text(),
        terminationMessagePolicy: text(), tty: boolean(),
        volumeDevices: list_by(&["devicePath"], volume_device()),
        volumeMounts: list_by(&["mountPath"], volume_mount()), workingDir: text(),
    }
}
