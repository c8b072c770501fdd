// Package checklist checks a region against the production checklist of the manual, and finds the stored tags
// that look like settings but configure nothing.
//
// The checklist's findings tell an intruder where to start, so they are served to operators only, and are never
// part of the public status. They name settings, files and users, but no secret.
package checklist
