/* The names of the settings of security, and one reading of their values.  They are no options: a command line is shown by ps.
 * Opens no file.  Main thread. */
#ifndef DFS_CONF_SECURITY_SETTINGS_H
#define DFS_CONF_SECURITY_SETTINGS_H

#include <stdbool.h>
#include <stddef.h>

#include "needle/bytes.h"
#include "net/auth/security_options.h"

#define SECURITY_SETTINGS_MAX 64u
#define SIGNING_KEY_MIN_BYTES 16u

struct security_settings {
    struct security_options options;
    unsigned secret_line; /* of a signing key in the file that was read last; 0: none */
    char error[1024];     /* after a call that returned -1: one line with the place, and with no value */

    /* private */
    const char *path;
    unsigned line_of[SECURITY_SETTINGS_MAX]; /* in that file; 0: not there */
    size_t kept_bytes;
    char kept[64 * 1024];
};

/* The defaults.  Sources follow from the weakest to the strongest; an empty value changes nothing. */
void security_settings_init(struct security_settings *s);

/* A file begins; path is borrowed.  Its settings come one by one, or as a whole text of TOML.  0 or -1. */
void security_settings_begin(struct security_settings *s, const char *path);
int security_settings_set(struct security_settings *s, const char *name, const char *value, unsigned line);
int security_settings_from_toml(struct security_settings *s, struct bytes text);

/* WEED_JWT_SIGNING_KEY for jwt.signing.key, and so on.  0 or -1. */
int security_settings_from_environment(struct security_settings *s);

/* Calls show() for each setting that was given, with no signing key as its value.  live: a change needs no restart. */
typedef void setting_show_fn(const char *name, const char *value, bool live, const char *from);
void security_settings_show(struct security_settings *s, setting_show_fn *show);

/* Writes s->error; returns -1. */
int security_settings_refuse(struct security_settings *s, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

#endif
