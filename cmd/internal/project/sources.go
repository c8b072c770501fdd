package project

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
)

const (
	showJSON = "load what `terraform show -json` or `tofu show -json` prints for the state or for a saved plan"
	deployed = "load what `aws dynamodb describe-table` prints for each deployed table"
)

// sourceKind is a kind of file in which a tool other than CloudFormation defines tables.
type sourceKind struct {
	// A file in a folder is reported only if content matches.
	name, content *regexp.Regexp
	advice        string
	// tool is that of output, if the advice yields a file that can be recognized.
	tool string
}

// output is a tool's output in a folder, whose sources then need no warning.
type output struct{ tool, dir string }

func kindOf(name, content, advice, tool string) sourceKind {
	return sourceKind{regexp.MustCompile(name), regexp.MustCompile("(?i)" + content), advice, tool}
}

var sourceKinds = []sourceKind{
	kindOf(`\.(tf|tofu)(\.json)?$|\.tfstate$|(^|\.)tfplan$|^terragrunt\.hcl$`, `dynamodb[_-](global_)?table"|dynamodb-table/`, showJSON, "terraform"),
	kindOf(`^serverless\.(.+\.)?[cm]?[jt]s$`, ``, "load what `serverless print` prints, and pass any --stage as --parameter stage=NAME too", "serverless"),
	kindOf(`^cdk\.json$`, ``, "run `cdk synth`, and load cdk.out", "cdk"),
	kindOf(`\.graphql$`, `@model\b`, "Amplify makes a table of each @model, so "+deployed, ""),
	kindOf(`^resource\.ts$`, `\.model\(`, "Amplify makes a table of each model, so "+deployed, ""),
	kindOf(`^(sst\.config\.ts|sst\.json|Pulumi\.ya?ml)$`, ``, deployed, ""),
	kindOf(`\.arc$|^arc\.(json|ya?ml)$`, `tables`, "run `arc deploy --dry-run`, and load sam.json", ""),
	kindOf(`^(jest|vitest)-(dynamodb|dynalite)-config\.[cm]?[jt]s$`, ``, "save its list of tables as JSON, and load that", ""),
}

func sourceOf(path string) *sourceKind {
	if i := slices.IndexFunc(sourceKinds, func(k sourceKind) bool { return k.name.MatchString(filepath.Base(path)) }); i >= 0 {
		return &sourceKinds[i]
	}
	return nil
}

// warnOfSource reports false if the file is no source.
func (r *reader) warnOfSource(path string) bool {
	kind := sourceOf(path)
	if kind == nil {
		return false
	}
	if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() && !r.outputs[output{kind.tool, projectOf(path)}] {
		if text, _ := readText(path); kind.content.Match(text) {
			r.Warnings = append(r.Warnings, "skipped "+path+": such a file is not read: "+kind.advice)
		}
	}
	return true
}
