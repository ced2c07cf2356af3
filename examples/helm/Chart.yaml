apiVersion: v2
name: web
description: A Service of type LoadBalancer
version: 1.0.0
