# For OpenTofu and Terraform. KUBE_CONFIG_PATH names the kubeconfig.
terraform {
  required_providers {
    kubernetes = {
      source = "hashicorp/kubernetes"
    }
  }
}

# Without these two settings and ignore_changes, each plan wants to remove what kube-vip has written.
provider "kubernetes" {
  ignore_annotations = ["^kube-vip\\.io/"]
  ignore_labels      = ["^implementation$"]
}

variable "address" {
  description = "A fixed address. Empty: one from the pool."
  type        = string
  default     = ""
}

resource "kubernetes_service_v1" "web" {
  metadata {
    name        = "web"
    annotations = var.address == "" ? {} : { "kube-vip.io/loadbalancerIPs" = var.address }
  }
  spec {
    type     = "LoadBalancer"
    selector = { app = "web" }
    port {
      port = 80
    }
  }
  lifecycle {
    ignore_changes = [spec[0].load_balancer_ip]
  }
}
