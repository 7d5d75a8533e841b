
+      customers_from_accounts: true

-            cpu: 50m
+            cpu: 125m

-            cpu: 250m
+            cpu: 500m

-            cpu: 250m
+            cpu: 500m
