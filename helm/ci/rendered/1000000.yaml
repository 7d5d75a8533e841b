
+    limits:
+      people: 1500000

+      customers_from_accounts: true

+      groups: 30

-  members: "[{name=vedette-manager-0,grpc=vedette-manager-0.sip.svc:7201},{name=vedette-manager-1,grpc=vedette-manager-1.sip.svc:7201},{name=vedette-manager-2,grpc=vedette-manager-2.sip.svc:7201}]"
-  managers: "vedette-manager-0.sip.svc:7201,vedette-manager-1.sip.svc:7201,vedette-manager-2.sip.svc:7201"
+  members: "[{name=vedette-manager-0,grpc=vedette-manager-0.sip.svc:7201},{name=vedette-manager-1,grpc=vedette-manager-1.sip.svc:7201},{name=vedette-manager-2,grpc=vedette-manager-2.sip.svc:7201},{name=vedette-manager-3,grpc=vedette-manager-3.sip.svc:7201},{name=vedette-manager-4,grpc=vedette-manager-4.sip.svc:7201},{name=vedette-manager-5,grpc=vedette-manager-5.sip.svc:7201},{name=vedette-manager-6,grpc=vedette-manager-6.sip.svc:7201},{name=vedette-manager-7,grpc=vedette-manager-7.sip.svc:7201},{name=vedette-manager-8,grpc=vedette-manager-8.sip.svc:7201},{name=vedette-manager-9,grpc=vedette-manager-9.sip.svc:7201},{name=vedette-manager-10,grpc=vedette-manager-10.sip.svc:7201},{name=vedette-manager-11,grpc=vedette-manager-11.sip.svc:7201},{name=vedette-manager-12,grpc=vedette-manager-12.sip.svc:7201},{name=vedette-manager-13,grpc=vedette-manager-13.sip.svc:7201},{name=vedette-manager-14,grpc=vedette-manager-14.sip.svc:7201},{name=vedette-manager-15,grpc=vedette-manager-15.sip.svc:7201},{name=vedette-manager-16,grpc=vedette-manager-16.sip.svc:7201},{name=vedette-manager-17,grpc=vedette-manager-17.sip.svc:7201},{name=vedette-manager-18,grpc=vedette-manager-18.sip.svc:7201},{name=vedette-manager-19,grpc=vedette-manager-19.sip.svc:7201},{name=vedette-manager-20,grpc=vedette-manager-20.sip.svc:7201},{name=vedette-manager-21,grpc=vedette-manager-21.sip.svc:7201},{name=vedette-manager-22,grpc=vedette-manager-22.sip.svc:7201},{name=vedette-manager-23,grpc=vedette-manager-23.sip.svc:7201},{name=vedette-manager-24,grpc=vedette-manager-24.sip.svc:7201},{name=vedette-manager-25,grpc=vedette-manager-25.sip.svc:7201},{name=vedette-manager-26,grpc=vedette-manager-26.sip.svc:7201},{name=vedette-manager-27,grpc=vedette-manager-27.sip.svc:7201},{name=vedette-manager-28,grpc=vedette-manager-28.sip.svc:7201},{name=vedette-manager-29,grpc=vedette-manager-29.sip.svc:7201}]"
+  managers: "vedette-manager-0.sip.svc:7201,vedette-manager-1.sip.svc:7201,vedette-manager-2.sip.svc:7201,vedette-manager-3.sip.svc:7201,vedette-manager-4.sip.svc:7201,vedette-manager-5.sip.svc:7201,vedette-manager-6.sip.svc:7201,vedette-manager-7.sip.svc:7201,vedette-manager-8.sip.svc:7201,vedette-manager-9.sip.svc:7201,vedette-manager-10.sip.svc:7201,vedette-manager-11.sip.svc:7201,vedette-manager-12.sip.svc:7201,vedette-manager-13.sip.svc:7201,vedette-manager-14.sip.svc:7201,vedette-manager-15.sip.svc:7201,vedette-manager-16.sip.svc:7201,vedette-manager-17.sip.svc:7201,vedette-manager-18.sip.svc:7201,vedette-manager-19.sip.svc:7201,vedette-manager-20.sip.svc:7201,vedette-manager-21.sip.svc:7201,vedette-manager-22.sip.svc:7201,vedette-manager-23.sip.svc:7201,vedette-manager-24.sip.svc:7201,vedette-manager-25.sip.svc:7201,vedette-manager-26.sip.svc:7201,vedette-manager-27.sip.svc:7201,vedette-manager-28.sip.svc:7201,vedette-manager-29.sip.svc:7201"

+  ports: [{name: grpc, port: 7201, protocol: TCP}]
+---
+# Source: vedette/templates/managers.yaml
+# An address that exists before its pod does: a name server may cache for 30 s that a name has no address yet.
+apiVersion: v1
+kind: Service
+metadata: {name: vedette-manager-3, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  publishNotReadyAddresses: true
+  selector: {statefulset.kubernetes.io/pod-name: vedette-manager-3}
+  ports: [{name: grpc, port: 7201, protocol: TCP}]
+---
+# Source: vedette/templates/managers.yaml
+# An address that exists before its pod does: a name server may cache for 30 s that a name has no address yet.
+apiVersion: v1
+kind: Service
+metadata: {name: vedette-manager-4, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  publishNotReadyAddresses: true
+  selector: {statefulset.kubernetes.io/pod-name: vedette-manager-4}
+  ports: [{name: grpc, port: 7201, protocol: TCP}]
+---
+# Source: vedette/templates/managers.yaml
+# An address that exists before its pod does: a name server may cache for 30 s that a name has no address yet.
+apiVersion: v1
+kind: Service
+metadata: {name: vedette-manager-5, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  publishNotReadyAddresses: true
+  selector: {statefulset.kubernetes.io/pod-name: vedette-manager-5}
+  ports: [{name: grpc, port: 7201, protocol: TCP}]
+---
+# Source: vedette/templates/managers.yaml
+# An address that exists before its pod does: a name server may cache for 30 s that a name has no address yet.
+apiVersion: v1
+kind: Service
+metadata: {name: vedette-manager-6, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  publishNotReadyAddresses: true
+  selector: {statefulset.kubernetes.io/pod-name: vedette-manager-6}
+  ports: [{name: grpc, port: 7201, protocol: TCP}]
+---
+# Source: vedette/templates/managers.yaml
+# An address that exists before its pod does: a name server may cache for 30 s that a name has no address yet.
+apiVersion: v1
+kind: Service
+metadata: {name: vedette-manager-7, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  publishNotReadyAddresses: true
+  selector: {statefulset.kubernetes.io/pod-name: vedette-manager-7}
+  ports: [{name: grpc, port: 7201, protocol: TCP}]
+---
+# Source: vedette/templates/managers.yaml
+# An address that exists before its pod does: a name server may cache for 30 s that a name has no address yet.
+apiVersion: v1
+kind: Service
+metadata: {name: vedette-manager-8, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  publishNotReadyAddresses: true
+  selector: {statefulset.kubernetes.io/pod-name: vedette-manager-8}
+  ports: [{name: grpc, port: 7201, protocol: TCP}]
+---
+# Source: vedette/templates/managers.yaml
+# An address that exists before its pod does: a name server may cache for 30 s that a name has no address yet.
+apiVersion: v1
+kind: Service
+metadata: {name: vedette-manager-9, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  publishNotReadyAddresses: true
+  selector: {statefulset.kubernetes.io/pod-name: vedette-manager-9}
+  ports: [{name: grpc, port: 7201, protocol: TCP}]
+---
+# Source: vedette/templates/managers.yaml
+# An address that exists before its pod does: a name server may cache for 30 s that a name has no address yet.
+apiVersion: v1
+kind: Service
+metadata: {name: vedette-manager-10, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  publishNotReadyAddresses: true
+  selector: {statefulset.kubernetes.io/pod-name: vedette-manager-10}
+  ports: [{name: grpc, port: 7201, protocol: TCP}]
+---
+# Source: vedette/templates/managers.yaml
+# An address that exists before its pod does: a name server may cache for 30 s that a name has no address yet.
+apiVersion: v1
+kind: Service
+metadata: {name: vedette-manager-11, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  publishNotReadyAddresses: true
+  selector: {statefulset.kubernetes.io/pod-name: vedette-manager-11}
+  ports: [{name: grpc, port: 7201, protocol: TCP}]
+---
+# Source: vedette/templates/managers.yaml
+# An address that exists before its pod does: a name server may cache for 30 s that a name has no address yet.
+apiVersion: v1
+kind: Service
+metadata: {name: vedette-manager-12, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  publishNotReadyAddresses: true
+  selector: {statefulset.kubernetes.io/pod-name: vedette-manager-12}
+  ports: [{name: grpc, port: 7201, protocol: TCP}]
+---
+# Source: vedette/templates/managers.yaml
+# An address that exists before its pod does: a name server may cache for 30 s that a name has no address yet.
+apiVersion: v1
+kind: Service
+metadata: {name: vedette-manager-13, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  publishNotReadyAddresses: true
+  selector: {statefulset.kubernetes.io/pod-name: vedette-manager-13}
+  ports: [{name: grpc, port: 7201, protocol: TCP}]
+---
+# Source: vedette/templates/managers.yaml
+# An address that exists before its pod does: a name server may cache for 30 s that a name has no address yet.
+apiVersion: v1
+kind: Service
+metadata: {name: vedette-manager-14, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  publishNotReadyAddresses: true
+  selector: {statefulset.kubernetes.io/pod-name: vedette-manager-14}
+  ports: [{name: grpc, port: 7201, protocol: TCP}]
+---
+# Source: vedette/templates/managers.yaml
+# An address that exists before its pod does: a name server may cache for 30 s that a name has no address yet.
+apiVersion: v1
+kind: Service
+metadata: {name: vedette-manager-15, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  publishNotReadyAddresses: true
+  selector: {statefulset.kubernetes.io/pod-name: vedette-manager-15}
+  ports: [{name: grpc, port: 7201, protocol: TCP}]
+---
+# Source: vedette/templates/managers.yaml
+# An address that exists before its pod does: a name server may cache for 30 s that a name has no address yet.
+apiVersion: v1
+kind: Service
+metadata: {name: vedette-manager-16, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  publishNotReadyAddresses: true
+  selector: {statefulset.kubernetes.io/pod-name: vedette-manager-16}
+  ports: [{name: grpc, port: 7201, protocol: TCP}]
+---
+# Source: vedette/templates/managers.yaml
+# An address that exists before its pod does: a name server may cache for 30 s that a name has no address yet.
+apiVersion: v1
+kind: Service
+metadata: {name: vedette-manager-17, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  publishNotReadyAddresses: true
+  selector: {statefulset.kubernetes.io/pod-name: vedette-manager-17}
+  ports: [{name: grpc, port: 7201, protocol: TCP}]
+---
+# Source: vedette/templates/managers.yaml
+# An address that exists before its pod does: a name server may cache for 30 s that a name has no address yet.
+apiVersion: v1
+kind: Service
+metadata: {name: vedette-manager-18, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  publishNotReadyAddresses: true
+  selector: {statefulset.kubernetes.io/pod-name: vedette-manager-18}
+  ports: [{name: grpc, port: 7201, protocol: TCP}]
+---
+# Source: vedette/templates/managers.yaml
+# An address that exists before its pod does: a name server may cache for 30 s that a name has no address yet.
+apiVersion: v1
+kind: Service
+metadata: {name: vedette-manager-19, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  publishNotReadyAddresses: true
+  selector: {statefulset.kubernetes.io/pod-name: vedette-manager-19}
+  ports: [{name: grpc, port: 7201, protocol: TCP}]
+---
+# Source: vedette/templates/managers.yaml
+# An address that exists before its pod does: a name server may cache for 30 s that a name has no address yet.
+apiVersion: v1
+kind: Service
+metadata: {name: vedette-manager-20, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  publishNotReadyAddresses: true
+  selector: {statefulset.kubernetes.io/pod-name: vedette-manager-20}
+  ports: [{name: grpc, port: 7201, protocol: TCP}]
+---
+# Source: vedette/templates/managers.yaml
+# An address that exists before its pod does: a name server may cache for 30 s that a name has no address yet.
+apiVersion: v1
+kind: Service
+metadata: {name: vedette-manager-21, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  publishNotReadyAddresses: true
+  selector: {statefulset.kubernetes.io/pod-name: vedette-manager-21}
+  ports: [{name: grpc, port: 7201, protocol: TCP}]
+---
+# Source: vedette/templates/managers.yaml
+# An address that exists before its pod does: a name server may cache for 30 s that a name has no address yet.
+apiVersion: v1
+kind: Service
+metadata: {name: vedette-manager-22, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  publishNotReadyAddresses: true
+  selector: {statefulset.kubernetes.io/pod-name: vedette-manager-22}
+  ports: [{name: grpc, port: 7201, protocol: TCP}]
+---
+# Source: vedette/templates/managers.yaml
+# An address that exists before its pod does: a name server may cache for 30 s that a name has no address yet.
+apiVersion: v1
+kind: Service
+metadata: {name: vedette-manager-23, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  publishNotReadyAddresses: true
+  selector: {statefulset.kubernetes.io/pod-name: vedette-manager-23}
+  ports: [{name: grpc, port: 7201, protocol: TCP}]
+---
+# Source: vedette/templates/managers.yaml
+# An address that exists before its pod does: a name server may cache for 30 s that a name has no address yet.
+apiVersion: v1
+kind: Service
+metadata: {name: vedette-manager-24, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  publishNotReadyAddresses: true
+  selector: {statefulset.kubernetes.io/pod-name: vedette-manager-24}
+  ports: [{name: grpc, port: 7201, protocol: TCP}]
+---
+# Source: vedette/templates/managers.yaml
+# An address that exists before its pod does: a name server may cache for 30 s that a name has no address yet.
+apiVersion: v1
+kind: Service
+metadata: {name: vedette-manager-25, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  publishNotReadyAddresses: true
+  selector: {statefulset.kubernetes.io/pod-name: vedette-manager-25}
+  ports: [{name: grpc, port: 7201, protocol: TCP}]
+---
+# Source: vedette/templates/managers.yaml
+# An address that exists before its pod does: a name server may cache for 30 s that a name has no address yet.
+apiVersion: v1
+kind: Service
+metadata: {name: vedette-manager-26, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  publishNotReadyAddresses: true
+  selector: {statefulset.kubernetes.io/pod-name: vedette-manager-26}
+  ports: [{name: grpc, port: 7201, protocol: TCP}]
+---
+# Source: vedette/templates/managers.yaml
+# An address that exists before its pod does: a name server may cache for 30 s that a name has no address yet.
+apiVersion: v1
+kind: Service
+metadata: {name: vedette-manager-27, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  publishNotReadyAddresses: true
+  selector: {statefulset.kubernetes.io/pod-name: vedette-manager-27}
+  ports: [{name: grpc, port: 7201, protocol: TCP}]
+---
+# Source: vedette/templates/managers.yaml
+# An address that exists before its pod does: a name server may cache for 30 s that a name has no address yet.
+apiVersion: v1
+kind: Service
+metadata: {name: vedette-manager-28, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  publishNotReadyAddresses: true
+  selector: {statefulset.kubernetes.io/pod-name: vedette-manager-28}
+  ports: [{name: grpc, port: 7201, protocol: TCP}]
+---
+# Source: vedette/templates/managers.yaml
+# An address that exists before its pod does: a name server may cache for 30 s that a name has no address yet.
+apiVersion: v1
+kind: Service
+metadata: {name: vedette-manager-29, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}}
+spec:
+  publishNotReadyAddresses: true
+  selector: {statefulset.kubernetes.io/pod-name: vedette-manager-29}

-metadata: {name: vedette-auth, labels: {"app.kubernetes.io/component":"auth","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}, annotations: {vedette/replicas: "2"}}
-spec:
-  replicas: 2
+metadata: {name: vedette-auth, labels: {"app.kubernetes.io/component":"auth","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}, annotations: {vedette/replicas: "10"}}
+spec:
+  replicas: 10

-            memory: 128Mi
+            memory: 256Mi

-            cpu: 50m
-            memory: 64Mi
+            cpu: 300m
+            memory: 256Mi

-metadata: {name: vedette-dispatcher, labels: {"app.kubernetes.io/component":"dispatcher","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}, annotations: {vedette/replicas: "2"}}
-spec:
-  replicas: 2
+metadata: {name: vedette-dispatcher, labels: {"app.kubernetes.io/component":"dispatcher","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}, annotations: {vedette/replicas: "10"}}
+spec:
+  replicas: 10

-            cpu: 250m
-            memory: 256Mi
+            cpu: "1"
+            memory: 1Gi

-metadata: {name: vedette-manager, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}, annotations: {vedette/replicas: "3", vedette/pods: (made)}}
+metadata: {name: vedette-manager, labels: {"app.kubernetes.io/component":"manager","app.kubernetes.io/instance":"vedette","app.kubernetes.io/managed-by":"Helm","app.kubernetes.io/name":"vedette","app.kubernetes.io/version":"0.6.0"}, annotations: {vedette/replicas: "30", vedette/pods: (made)}}

-  replicas: 3
+  replicas: 30

+        - name: VEDETTE_MANAGER__COPIES
+          value: "3"

-            memory: 512Mi
+            memory: 6Gi

-            cpu: 250m
-            memory: 512Mi
+            cpu: "2"
+            memory: 6Gi

-      spec: {"accessModes":["ReadWriteOnce"],"resources":{"requests":{"storage":"5Gi"}}}
+      spec: {"accessModes":["ReadWriteOnce"],"resources":{"requests":{"storage":"50Gi"}}}

-        memory: 512Mi
+        memory: 6Gi

-        memory: 512Mi
+        memory: 6Gi

-        memory: 512Mi
+        memory: 6Gi

+        - name: VEDETTE_MANAGER__COPIES
+          value: "3"

-          value: '[{name=vedette-manager-0,grpc=vedette-manager-0.sip.svc:7201},{name=vedette-manager-1,grpc=vedette-manager-1.sip.svc:7201},{name=vedette-manager-2,grpc=vedette-manager-2.sip.svc:7201}]'
+          value: '[{name=vedette-manager-0,grpc=vedette-manager-0.sip.svc:7201},{name=vedette-manager-1,grpc=vedette-manager-1.sip.svc:7201},{name=vedette-manager-2,grpc=vedette-manager-2.sip.svc:7201},{name=vedette-manager-3,grpc=vedette-manager-3.sip.svc:7201},{name=vedette-manager-4,grpc=vedette-manager-4.sip.svc:7201},{name=vedette-manager-5,grpc=vedette-manager-5.sip.svc:7201},{name=vedette-manager-6,grpc=vedette-manager-6.sip.svc:7201},{name=vedette-manager-7,grpc=vedette-manager-7.sip.svc:7201},{name=vedette-manager-8,grpc=vedette-manager-8.sip.svc:7201},{name=vedette-manager-9,grpc=vedette-manager-9.sip.svc:7201},{name=vedette-manager-10,grpc=vedette-manager-10.sip.svc:7201},{name=vedette-manager-11,grpc=vedette-manager-11.sip.svc:7201},{name=vedette-manager-12,grpc=vedette-manager-12.sip.svc:7201},{name=vedette-manager-13,grpc=vedette-manager-13.sip.svc:7201},{name=vedette-manager-14,grpc=vedette-manager-14.sip.svc:7201},{name=vedette-manager-15,grpc=vedette-manager-15.sip.svc:7201},{name=vedette-manager-16,grpc=vedette-manager-16.sip.svc:7201},{name=vedette-manager-17,grpc=vedette-manager-17.sip.svc:7201},{name=vedette-manager-18,grpc=vedette-manager-18.sip.svc:7201},{name=vedette-manager-19,grpc=vedette-manager-19.sip.svc:7201},{name=vedette-manager-20,grpc=vedette-manager-20.sip.svc:7201},{name=vedette-manager-21,grpc=vedette-manager-21.sip.svc:7201},{name=vedette-manager-22,grpc=vedette-manager-22.sip.svc:7201},{name=vedette-manager-23,grpc=vedette-manager-23.sip.svc:7201},{name=vedette-manager-24,grpc=vedette-manager-24.sip.svc:7201},{name=vedette-manager-25,grpc=vedette-manager-25.sip.svc:7201},{name=vedette-manager-26,grpc=vedette-manager-26.sip.svc:7201},{name=vedette-manager-27,grpc=vedette-manager-27.sip.svc:7201},{name=vedette-manager-28,grpc=vedette-manager-28.sip.svc:7201},{name=vedette-manager-29,grpc=vedette-manager-29.sip.svc:7201}]'

-            memory: 512Mi
+            memory: 6Gi

-          value: vedette-manager-0.sip.svc:7201,vedette-manager-1.sip.svc:7201,vedette-manager-2.sip.svc:7201
+          value: vedette-manager-0.sip.svc:7201,vedette-manager-1.sip.svc:7201,vedette-manager-2.sip.svc:7201,vedette-manager-3.sip.svc:7201,vedette-manager-4.sip.svc:7201,vedette-manager-5.sip.svc:7201,vedette-manager-6.sip.svc:7201,vedette-manager-7.sip.svc:7201,vedette-manager-8.sip.svc:7201,vedette-manager-9.sip.svc:7201,vedette-manager-10.sip.svc:7201,vedette-manager-11.sip.svc:7201,vedette-manager-12.sip.svc:7201,vedette-manager-13.sip.svc:7201,vedette-manager-14.sip.svc:7201,vedette-manager-15.sip.svc:7201,vedette-manager-16.sip.svc:7201,vedette-manager-17.sip.svc:7201,vedette-manager-18.sip.svc:7201,vedette-manager-19.sip.svc:7201,vedette-manager-20.sip.svc:7201,vedette-manager-21.sip.svc:7201,vedette-manager-22.sip.svc:7201,vedette-manager-23.sip.svc:7201,vedette-manager-24.sip.svc:7201,vedette-manager-25.sip.svc:7201,vedette-manager-26.sip.svc:7201,vedette-manager-27.sip.svc:7201,vedette-manager-28.sip.svc:7201,vedette-manager-29.sip.svc:7201

-            memory: 512Mi
+            memory: 6Gi

-            memory: 512Mi
+            memory: 6Gi

-          value: vedette-manager-0.sip.svc:7201,vedette-manager-1.sip.svc:7201,vedette-manager-2.sip.svc:7201
+          value: vedette-manager-0.sip.svc:7201,vedette-manager-1.sip.svc:7201,vedette-manager-2.sip.svc:7201,vedette-manager-3.sip.svc:7201,vedette-manager-4.sip.svc:7201,vedette-manager-5.sip.svc:7201,vedette-manager-6.sip.svc:7201,vedette-manager-7.sip.svc:7201,vedette-manager-8.sip.svc:7201,vedette-manager-9.sip.svc:7201,vedette-manager-10.sip.svc:7201,vedette-manager-11.sip.svc:7201,vedette-manager-12.sip.svc:7201,vedette-manager-13.sip.svc:7201,vedette-manager-14.sip.svc:7201,vedette-manager-15.sip.svc:7201,vedette-manager-16.sip.svc:7201,vedette-manager-17.sip.svc:7201,vedette-manager-18.sip.svc:7201,vedette-manager-19.sip.svc:7201,vedette-manager-20.sip.svc:7201,vedette-manager-21.sip.svc:7201,vedette-manager-22.sip.svc:7201,vedette-manager-23.sip.svc:7201,vedette-manager-24.sip.svc:7201,vedette-manager-25.sip.svc:7201,vedette-manager-26.sip.svc:7201,vedette-manager-27.sip.svc:7201,vedette-manager-28.sip.svc:7201,vedette-manager-29.sip.svc:7201

-            memory: 512Mi
+            memory: 6Gi
