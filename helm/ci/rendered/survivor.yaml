
-  members: "[{name=vedette-manager-0,grpc=vedette-manager-0.sip.svc:7201},{name=vedette-manager-1,grpc=vedette-manager-1.sip.svc:7201},{name=vedette-manager-2,grpc=vedette-manager-2.sip.svc:7201}]"
-  managers: "vedette-manager-0.sip.svc:7201,vedette-manager-1.sip.svc:7201,vedette-manager-2.sip.svc:7201"
+  members: "[{name=vedette-manager-0,grpc=vedette-manager-0.sip.svc:7201},{name=vedette-manager-1,grpc=vedette-manager-1.sip.svc:7201},{name=vedette-manager-2,grpc=vedette-manager-2.sip.svc:7201},{name=vedette-manager-3,grpc=vedette-manager-3.sip.svc:7201},{name=vedette-manager-4,grpc=vedette-manager-4.sip.svc:7201}]"
+  managers: "vedette-manager-0.sip.svc:7201,vedette-manager-1.sip.svc:7201,vedette-manager-2.sip.svc:7201,vedette-manager-3.sip.svc:7201,vedette-manager-4.sip.svc:7201"

+  ports: [{name: grpc, port: 7201, protocol: TCP}]
+---
+# Source: vedette/templates/managers.yaml
+# An address that exists before its pod does: a name server may cache for 30 s that a name has no address yet.
+apiVersion: v1
+kind: Service
+metadata: {name: vedette-manager-3, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.3.0"}}
+spec:
+  publishNotReadyAddresses: true
+  selector: {statefulset.kubernetes.io/pod-name: vedette-manager-3}
+  ports: [{name: grpc, port: 7201, protocol: TCP}]
+---
+# Source: vedette/templates/managers.yaml
+# An address that exists before its pod does: a name server may cache for 30 s that a name has no address yet.
+apiVersion: v1
+kind: Service
+metadata: {name: vedette-manager-4, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.3.0"}}
+spec:
+  publishNotReadyAddresses: true
+  selector: {statefulset.kubernetes.io/pod-name: vedette-manager-4}

-metadata: {name: vedette-manager, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.3.0"}, annotations: {vedette/replicas: "3"}}
+metadata: {name: vedette-manager, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.3.0"}, annotations: {vedette/replicas: "0"}}

-  replicas: 3
+  replicas: 0

+# Source: vedette/templates/restore.yaml
+apiVersion: batch/v1
+kind: Job
+metadata: {name: vedette-restore, labels: {"app.kubernetes.io/component":"restore","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.3.0"}, annotations: {vedette/manager: vedette-manager-4}}
+spec:
+  backoffLimit: 0
+  template:
+    metadata:
+      labels: {"app.kubernetes.io/component":"restore","app.kubernetes.io/instance":"vedette","app.kubernetes.io/name":"vedette"}
+    spec:
+      automountServiceAccountToken: false
+      containers:
+      - args:
+        - restore
+        - /var/lib/vedette
+        - --data
+        - /var/lib/vedette
+        image: vedette:0.3.0
+        imagePullPolicy: IfNotPresent
+        name: restore
+        resources:
+          limits:
+            memory: 512Mi
+          requests:
+            cpu: 10m
+            memory: 32Mi
+        securityContext:
+          allowPrivilegeEscalation: false
+          capabilities:
+            drop:
+            - ALL
+          readOnlyRootFilesystem: true
+        terminationMessagePolicy: FallbackToLogsOnError
+        volumeMounts:
+        - mountPath: /var/lib/vedette
+          name: data
+      enableServiceLinks: false
+      restartPolicy: Never
+      securityContext:
+        fsGroup: 65532
+        fsGroupChangePolicy: OnRootMismatch
+        runAsGroup: 65532
+        runAsNonRoot: true
+        runAsUser: 65532
+        seccompProfile:
+          type: RuntimeDefault
+      volumes:
+      - name: data
+        persistentVolumeClaim:
+          claimName: data-vedette-manager-4
+---

----
-# Source: vedette/templates/upgrade-check.yaml
-# Stops an upgrade unless every manager votes. `helm upgrade --no-hooks` skips this check.
-apiVersion: batch/v1
-kind: Job
-metadata:
-  name: vedette-upgrade-check
-  labels: {"app.kubernetes.io/component":"upgrade-check","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.3.0"}
-  annotations: {helm.sh/hook: pre-upgrade, helm.sh/hook-delete-policy: "before-hook-creation,hook-succeeded"}
-spec:
-  backoffLimit: 3
-  activeDeadlineSeconds: 120
-  template:
-    metadata:
-      labels: {"app.kubernetes.io/component":"upgrade-check","app.kubernetes.io/instance":"vedette","app.kubernetes.io/name":"vedette"}
-    spec:
-      automountServiceAccountToken: false
-      containers:
-      - args:
-        - ctl
-        - upgrade
-        - check
-        env:
-        - name: VEDETTE_API
-          value: http://vedette-api.sip.svc
-        - name: VEDETTE_TOKEN
-          valueFrom:
-            secretKeyRef:
-              key: token
-              name: vedette-secret
-        image: vedette:0.3.0
-        imagePullPolicy: IfNotPresent
-        name: ctl
-        resources:
-          limits:
-            memory: 512Mi
-          requests:
-            cpu: 10m
-            memory: 32Mi
-        securityContext:
-          allowPrivilegeEscalation: false
-          capabilities:
-            drop:
-            - ALL
-          readOnlyRootFilesystem: true
-        terminationMessagePolicy: FallbackToLogsOnError
-      enableServiceLinks: false
-      restartPolicy: Never
-      securityContext:
-        fsGroup: 65532
-        fsGroupChangePolicy: OnRootMismatch
-        runAsGroup: 65532
-        runAsNonRoot: true
-        runAsUser: 65532
-        seccompProfile:
-          type: RuntimeDefault
