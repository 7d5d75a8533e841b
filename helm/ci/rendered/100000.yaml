
+      customers_from_accounts: true

-            memory: 128Mi
+            memory: 256Mi

-            cpu: 50m
-            memory: 64Mi
+            cpu: 250m
+            memory: 256Mi

-            cpu: 250m
-            memory: 256Mi
+            cpu: "1"
+            memory: 1Gi

-            memory: 512Mi
+            memory: 2Gi

-            cpu: 250m
-            memory: 512Mi
+            cpu: "1"
+            memory: 2Gi

-      spec: {"accessModes":["ReadWriteOnce"],"resources":{"requests":{"storage":"5Gi"}}}
+      spec: {"accessModes":["ReadWriteOnce"],"resources":{"requests":{"storage":"20Gi"}}}

-        memory: 512Mi
+        memory: 2Gi

-        memory: 512Mi
+        memory: 2Gi

-        memory: 512Mi
+        memory: 2Gi

-            memory: 512Mi
+            memory: 2Gi

-            memory: 512Mi
+            memory: 2Gi

-            memory: 512Mi
+            memory: 2Gi

-            memory: 512Mi
+            memory: 2Gi
