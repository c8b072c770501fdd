variable "team" {
  type    = string
  default = "shop"
}

resource "aws_organizations_account" "team" {
  name              = "shop"
  email             = "shop@example.com"
  close_on_deletion = true
  tags              = { Team = var.team }
}

output "account" {
  value = aws_organizations_account.team.id
}
