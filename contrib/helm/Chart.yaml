# SPDX-License-Identifier: PostgreSQL
apiVersion: v2
name: pg-ha
description: PostgreSQL with automatic failover by pg_ha, and routers that give applications one address
version: 2.0.0
appVersion: "2.0"
