package awsconfig

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/roundtabledb/roundtable/region/auth"
)

func loadStatic(ctx context.Context, o Options) (aws.Config, error) {
	named := cmp.Or(o.Profile, os.Getenv("AWS_PROFILE"), os.Getenv("AWS_DEFAULT_PROFILE"))
	profile := cmp.Or(named, "default")
	shared, invalid := config.LoadSharedConfigProfile(ctx, profile, func(l *config.LoadSharedConfigOptions) {
		l.CredentialsFiles = []string{cmp.Or(os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), config.DefaultSharedCredentialsFilename())}
		l.ConfigFiles = []string{cmp.Or(os.Getenv("AWS_CONFIG_FILE"), config.DefaultSharedConfigFilename())}
	})
	keys, missing := profileKeys(profile)
	env := environmentKeys(o)
	useEnv := env.HasKeys() && o.Profile == ""
	if unknown := missing != nil && invalid != nil && named != ""; unknown && o.RequireProfile {
		return aws.Config{}, invalid
	} else if unknown && !useEnv {
		return aws.Config{}, missing
	}
	if useEnv {
		keys, missing = env, nil
	} else if missing != nil && shared.Credentials.HasKeys() { // in a syntax that only the SDK accepts
		keys, missing = shared.Credentials, nil
	}
	return aws.Config{
		Region:      cmp.Or(o.Region, os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), shared.Region, o.DefaultRegion),
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) { return keys, missing }),
	}, nil
}

func environmentKeys(o Options) aws.Credentials {
	id, secret := os.Getenv("AWS_ACCESS_KEY_ID"), os.Getenv("AWS_SECRET_ACCESS_KEY")
	if !o.IgnoreAliases {
		id, secret = cmp.Or(id, os.Getenv("AWS_ACCESS_KEY")), cmp.Or(secret, os.Getenv("AWS_SECRET_KEY"))
	}
	return aws.Credentials{AccessKeyID: id, SecretAccessKey: secret, SessionToken: os.Getenv("AWS_SESSION_TOKEN")}
}

func profileKeys(profile string) (aws.Credentials, error) {
	var reasons []string
	for _, path := range []string{sharedFile("AWS_SHARED_CREDENTIALS_FILE", "credentials"), sharedFile("AWS_CONFIG_FILE", "config")} {
		keys, err := readProfile(path, profile)
		if err != nil {
			reasons = append(reasons, err.Error())
		}
		for _, k := range keys {
			return aws.Credentials{AccessKeyID: k.ID, SecretAccessKey: k.Secret, SessionToken: k.SessionToken}, nil
		}
	}
	return aws.Credentials{}, fmt.Errorf("no key in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY or in profile %q (%s)", profile, strings.Join(reasons, "; "))
}

func sharedFile(variable, name string) string {
	home, _ := os.UserHomeDir()
	return cmp.Or(os.Getenv(variable), filepath.Join(cmp.Or(home, "/"), ".aws", name))
}

// readProfile parses one section only, so that the file's other profiles cannot make it fail.
func readProfile(path, profile string) (auth.Keys, error) {
	text, err := os.ReadFile(path)
	if err == nil {
		text, _, err = transform.Bytes(unicode.BOMOverride(transform.Nop), text)
	}
	if err != nil {
		return nil, err
	}
	section, selected := []byte("["+profile+"]\n"), false
	for line := range strings.Lines(string(text)) {
		if header, ok := strings.CutPrefix(strings.TrimSpace(line), "["); ok {
			name, _, _ := strings.Cut(header, "]")
			selected = strings.TrimSpace(strings.TrimPrefix(name, "profile ")) == profile
		} else if selected {
			section = append(section, line...)
		}
	}
	keys, _, err := auth.ParseKeys(section)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return keys, nil
}
