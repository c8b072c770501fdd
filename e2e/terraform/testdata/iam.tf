variable "changed" {
  type    = bool
  default = false
}

data "aws_caller_identity" "this" {}

data "aws_iam_policy" "read" {
  name = "AmazonDynamoDBReadOnlyAccess"
}

locals {
  tables = "arn:aws:dynamodb:*:${data.aws_caller_identity.this.account_id}:table"
}

resource "aws_iam_user" "orders" {
  name          = var.changed ? "purchases" : "orders"
  path          = "/shop/"
  force_destroy = true
  tags          = var.changed ? { team = "billing" } : { team = "shop", tier = "1" }
}

resource "aws_iam_access_key" "stable" {
  user = aws_iam_user.app.name
}

resource "aws_iam_access_key" "rotated" {
  user   = aws_iam_user.app.name
  status = var.changed ? "Inactive" : "Active"
}

resource "aws_iam_user" "app" {
  name          = "app"
  path          = var.changed ? "/shop/apps/" : "/shop/"
  force_destroy = true
}

resource "aws_iam_user_policy" "app" {
  user = aws_iam_user.app.name
  name = "secrets"
  policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Deny", Action = "dynamodb:*", Resource = "${local.tables}/${var.changed ? "private" : "secret"}" }]
  })
}

data "aws_iam_policy_document" "write" {
  statement {
    actions   = [var.changed ? "dynamodb:DeleteItem" : "dynamodb:PutItem"]
    resources = ["${local.tables}/orders"]
  }
}

resource "aws_iam_policy" "write" {
  name        = "write-orders"
  path        = "/shop/"
  description = "Writes <orders> & nothing else"
  policy      = data.aws_iam_policy_document.write.json
  tags        = { changed = var.changed }
}

resource "aws_iam_user_policy_attachment" "app" {
  for_each   = { read = data.aws_iam_policy.read.arn, write = aws_iam_policy.write.arn }
  user       = aws_iam_user.app.name
  policy_arn = each.value
}

resource "aws_iam_role" "function" {
  name                  = "function"
  force_detach_policies = true
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "sts:AssumeRole", Principal = { Service = "lambda.amazonaws.com" } }]
  })
}

resource "aws_iam_role_policy_attachment" "function" {
  role       = aws_iam_role.function.name
  policy_arn = "arn:aws:iam::aws:policy/service-role/AWSLambdaDynamoDBExecutionRole"
}

data "aws_iam_policy_document" "trust" {
  statement {
    actions = ["sts:AssumeRole"]
    principals {
      type        = "AWS"
      identifiers = var.changed ? [data.aws_caller_identity.this.arn] : [aws_iam_user.app.arn]
    }
  }
}

resource "aws_iam_role" "support" {
  name                 = "support"
  description          = var.changed ? "Second level" : "First level"
  max_session_duration = var.changed ? 7200 : 3600
  assume_role_policy   = data.aws_iam_policy_document.trust.json
  tags                 = { changed = var.changed }
}

resource "aws_iam_role_policy" "support" {
  role   = aws_iam_role.support.name
  name   = "orders"
  policy = data.aws_iam_policy_document.write.json
}

data "aws_iam_user" "admin" {
  user_name = "admin"
}

data "aws_iam_role" "function" {
  name = aws_iam_role.function.id
}

output "stable" {
  value     = "${aws_iam_access_key.stable.id} ${aws_iam_access_key.stable.secret}"
  sensitive = true
}

output "rotated" {
  value     = "${aws_iam_access_key.rotated.id} ${aws_iam_access_key.rotated.secret}"
  sensitive = true
}
