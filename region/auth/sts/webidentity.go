package sts

import (
	"context"
	"encoding/xml"
	"net/url"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// webIdentity is the operation that needs no signature, because a token identifies the caller.
const webIdentity = "AssumeRoleWithWebIdentity"

type webIdentityResponse struct {
	XMLName xml.Name `xml:"https://sts.amazonaws.com/doc/2011-06-15/ AssumeRoleWithWebIdentityResponse"`
	Result  struct {
		*assumed
		Subject  string `xml:"SubjectFromWebIdentityToken"`
		Audience string
		Provider string
	} `xml:"AssumeRoleWithWebIdentityResult"`
	RequestID string `xml:"ResponseMetadata>RequestId"`
}

func (h *Handler) assumeRoleWithWebIdentity(ctx context.Context, r *awsjson.Request, form url.Values) (any, error) {
	if err := validate(form, "WebIdentityToken"); err != nil {
		return nil, err
	}
	r.Resource = form.Get("RoleArn")
	who, err := h.Verifier.Identify(ctx, form.Get("WebIdentityToken"))
	if err != nil {
		return nil, err
	}
	r.Caller = &policy.Principal{ARN: who.ARN, Provider: who.Provider, Subject: who.Subject, Audience: who.Audience}
	session, err := h.begin(r, form, h.Now().Add(h.Verifier.WallLead()))
	out := webIdentityResponse{RequestID: r.ID}
	out.Result.assumed, out.Result.Subject, out.Result.Audience, out.Result.Provider = session, who.Subject, who.Audience, who.ARN
	return out, err
}
