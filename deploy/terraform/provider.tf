terraform {
  required_version = ">= 1.7"

  required_providers {
    aws = {
      source  = "hashicorp/aws"
      version = "6.46.0"
    }
  }
}

variable "endpoint" {
  description = "Roundtable's global endpoint, which forwards each request to the region that it is signed for."
  type        = string

  # With an empty endpoint the provider would call AWS.
  validation {
    condition     = can(regex("^https?://.", var.endpoint))
    error_message = "The endpoint must be an http:// or https:// URL."
  }
}

variable "region" {
  description = "The region in which the table is created."
  type        = string
  default     = "us-east-1"
}

# The keys come from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and must be valid in every region.
provider "aws" {
  region = var.region

  # Do not add skip_credentials_validation: the provider learns the account from that call to STS,
  # and needs it for the ARNs of replicas.
  skip_metadata_api_check = true
  skip_region_validation  = true

  # The provider sends the requests of any service that is not listed here to AWS.
  endpoints {
    appautoscaling = var.endpoint
    cloudwatch     = var.endpoint
    dynamodb       = var.endpoint
    iam            = var.endpoint
    kms            = var.endpoint
    lambda         = var.endpoint
    organizations  = var.endpoint
    sts            = var.endpoint
  }
}
