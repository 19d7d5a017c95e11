# SPDX-License-Identifier: PostgreSQL
apiVersion: v2
name: forge
version: 1.0.0
dependencies: [{name: pg-ha, version: "*"}]
