/* Chooses the option of each daemon, and joins it with the list of the security file. */
#include "conf/security/own_allowlists.h"

#include <stdio.h>
#include <stdlib.h>

#include "needle/err.h"
#include "net/addr.h"
#include "net/auth/allowlist.h"
#include "net/sys/log.h"

#define NO_CLIENT "0.0.0.0" /* no connection comes from this address */
#define DAEMONS   (ALLOWLIST_OF_MASTER + 1)

/* The options whose removal could put another, wider list in their place. */
enum { MASTER_SECTION = 1, VOLUME_SECTION = 2, ANY_FOR_MASTER = 4, ANY_FOR_VOLUME = 8 };

struct lists {
    char *texts[DAEMONS];  /* malloc'd, with a comma before each entry */
    unsigned options;      /* those of them that are given */
    bool borrows[DAEMONS]; /* it has only the option of the other daemon */
};

static bool has_list[DAEMONS], is_borrowed[DAEMONS], are_apart;
static unsigned options_in_effect;

struct address_list {
    FILE *out; /* with a comma before each */
    unsigned valid, invalid;
};

static int sort_address(struct bytes entry, void *arg)
{
    struct address_list *list = arg;

    if (allowlist_check(entry) > 0) {
        fprintf(list->out, ",%.*s", (int)entry.n, entry.p);
        list->valid++;
    } else {
        list->invalid++;
    }
    return 0;
}

/* As in SeaweedFS, an entry that is not an address matches no client. */
static int add_addresses(struct security_settings *s, const struct setting *setting, bool strict, FILE *out)
{
    struct address_list list = {.out = out};

    if (setting->text[0] == '\0')
        return 0;
    addr_list_each(bytes_str(setting->text), sort_address, &list);
    if (list.valid == 0)
        fputs("," NO_CLIENT, out);
    if (list.valid != 0 && list.invalid == 0)
        return 0;
    return (strict ? security_settings_fail : security_settings_warn)(
        s, "%s: %s is not a list of addresses and networks such as 10.0.0.7,192.168.0.0/16: invalid entries match no client",
        setting->where, setting->name);
}

static bool is_from_ini(const struct config *c, const char *where)
{
    return where != NULL && c->ini_path != NULL && strncmp(where, c->ini_path, strlen(c->ini_path)) == 0;
}

static bool is_given(const struct option_origin *o)
{
    return o->value != NULL && o->value[0] != '\0';
}

/* The common option wins if it comes from a source that overrides dfs.ini, and the daemon's does not. */
static const struct option_origin *option_of(const struct config *c, const char *name)
{
    const struct option_origin *common = config_origin(c, "whiteList", IN_DAEMONS), *own = config_origin(c, name, IN(SERVER));
    bool overrides =
        common->value != NULL && !is_from_ini(c, common->where) && (common->where == NULL || strchr(common->where, ':'));

    return own->value == NULL || (overrides && own->where != NULL && (common->where == NULL || is_from_ini(c, own->where))) ? common
                                                                                                                            : own;
}

static int join(struct security_settings *s, const struct config *c, const struct option_origin *given, char **out)
{
    const struct setting option = {"-whiteList", given->value ?: "", given->where ?: "command line", 0};
    size_t n;
    FILE *f = open_memstream(out, &n);

    if (f == NULL)
        return security_settings_fail(s, "out of memory");
    int rc =
        add_addresses(s, &option, is_from_ini(c, given->where), f) != 0 ? -1 : add_addresses(s, &s->options.white_list, false, f);
    return fclose(f) == 0 ? rc : security_settings_fail(s, "out of memory");
}

/* The caller releases *out in any case. */
static int read_lists(struct security_settings *s, const struct config *c, struct lists *out)
{
    const struct option_origin *master = option_of(c, "master.whiteList"), *volume = option_of(c, "volume.whiteList");

    *out = (struct lists){0};
    out->borrows[ALLOWLIST_OF_MASTER] = !is_given(master) && is_given(volume);
    /* In `dfs server`, the volume server inherits that list instead. */
    out->borrows[ALLOWLIST_OF_VOLUME] = !is_given(volume) && is_given(master) && c->cmd == CMD_VOLUME;
    out->options = is_given(config_origin(c, "master.whiteList", IN(SERVER))) * MASTER_SECTION |
                   is_given(config_origin(c, "volume.whiteList", IN(SERVER))) * VOLUME_SECTION | is_given(master) * ANY_FOR_MASTER |
                   is_given(volume) * ANY_FOR_VOLUME;
    if (join(s, c, out->borrows[ALLOWLIST_OF_VOLUME] ? master : volume, &out->texts[ALLOWLIST_OF_VOLUME]) != 0)
        return -1;
    return join(s, c, out->borrows[ALLOWLIST_OF_MASTER] ? volume : master, &out->texts[ALLOWLIST_OF_MASTER]);
}

static void release_lists(struct lists *l)
{
    free(l->texts[ALLOWLIST_OF_VOLUME]);
    free(l->texts[ALLOWLIST_OF_MASTER]);
}

static void note_lists(const struct lists *l)
{
    for (enum allowlist_daemon d = 0; d < DAEMONS; d++)
        has_list[d] |= l->texts[d][0] != '\0';
    options_in_effect = l->options;
    memcpy(is_borrowed, l->borrows, sizeof is_borrowed);
    are_apart = has_list[ALLOWLIST_OF_VOLUME] &&
                (l->borrows[ALLOWLIST_OF_MASTER] || strcmp(l->texts[ALLOWLIST_OF_VOLUME], l->texts[ALLOWLIST_OF_MASTER]) != 0);
}

static const char *keep(struct config *c, const char *text)
{
    text += text[0] == ',';
    return config_keep(c, text, strlen(text));
}

int own_allowlists_start(struct security_settings *s, struct config *c)
{
    struct lists l;
    int rc = read_lists(s, c, &l);

    if (rc == 0) {
        note_lists(&l);
        c->volume.white_list = keep(c, l.texts[ALLOWLIST_OF_VOLUME]);
        c->master.white_list = keep(c, l.texts[ALLOWLIST_OF_MASTER]);
        c->master.borrows_white_list = l.borrows[ALLOWLIST_OF_MASTER];
        rc = c->volume.white_list != NULL && c->master.white_list != NULL ? 0 : security_settings_fail(s, "out of memory");
    }
    release_lists(&l);
    return rc;
}

int own_allowlists_check(struct security_settings *s, const struct config *c)
{
    struct lists l;
    int rc = read_lists(s, c, &l);

    release_lists(&l);
    return rc;
}

void own_allowlists_reload(struct security_settings *s, const struct config *c)
{
    struct lists l;
    const char *why = read_lists(s, c, &l) != 0 ? s->error : NULL;
    unsigned replaced = l.borrows[ALLOWLIST_OF_MASTER] * ANY_FOR_MASTER | l.borrows[ALLOWLIST_OF_VOLUME] * ANY_FOR_VOLUME;
    unsigned removed = options_in_effect & ~l.options & (MASTER_SECTION | VOLUME_SECTION | replaced);

    for (enum allowlist_daemon d = 0; why == NULL && d < DAEMONS; d++)
        if (removed != 0 || (has_list[d] && l.texts[d][0] == '\0'))
            why = "emptying it requires a restart";
    for (enum allowlist_daemon d = 0; why == NULL && d < DAEMONS; d++) {
        int rc = allowlist_set_own(d, bytes_str(l.texts[d]), l.borrows[d]);

        why = rc != 0 ? dfs_err_text(rc) : NULL;
    }
    if (why != NULL)
        log_warning("the allowlist is unchanged: %s", why);
    else
        note_lists(&l);
    release_lists(&l);
}

bool own_allowlists_have(enum command_id daemon)
{
    return has_list[daemon == CMD_MASTER ? ALLOWLIST_OF_MASTER : ALLOWLIST_OF_VOLUME];
}

bool own_allowlists_are_apart(void)
{
    return are_apart;
}

bool own_allowlists_is_borrowed(enum command_id daemon)
{
    return is_borrowed[daemon == CMD_MASTER ? ALLOWLIST_OF_MASTER : ALLOWLIST_OF_VOLUME];
}
