/* New settings are written to a draft beside dfs.ini, and are read back by the daemon's own parser.  So what is checked is what
 * the daemon gets, and one rename installs it.  A dfs.ini that has settings belongs to the operator, and is used as it is. */
#include "cli/setup/service.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/admin/program.h"
#include "cli/admin/tool_run.h"
#include "conf/ini.h"
#include "conf/option_sources.h"
#include "conf/own_address.h"
#include "conf/owner.h"
#include "conf/security/security_settings.h"
#include "conf/settings_file.h"
#include "master/machines/dfs_key.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/address_forms.h"
#include "net/client/address_file.h"
#include "net/listener.h"
#include "net/marker_files.h"
#include "net/sys/disk.h"
#include "net/text/ascii.h"
#include "net/text/text_buffer.h"

#define UNIT          "dfs-server"
#define INI_DIR       "/etc/dfs"
#define DRAFT         INI_OF_SERVICE ".new"
#define DROP_IN_DIR   "/etc/systemd/system/" UNIT ".service.d"
#define DROP_IN       DROP_IN_DIR "/mounts.conf"
#define INI_BYTES_MAX (1u << 20)

static bool holds(const char *dir, size_t dir_bytes, const char *name)
{
    char path[PATH_MAX];

    snprintf(path, sizeof path, "%.*s/%s", (int)dir_bytes, dir, name);
    return disk_stat(path, &(struct stat){0}) == 0;
}

static int check_host(struct service *s, bool joins)
{
    const struct passwd *user = getpwnam(SERVICE_USER);
    const char *lacking = geteuid() != 0                                               ? "root"
                          : disk_stat("/run/systemd/system", &(struct stat){0}) != 0   ? "systemd"
                          : user == NULL || disk_stat(INI_DIR, &(struct stat){0}) != 0 ? "the installed package"
                                                                                       : NULL;

    if (lacking != NULL)
        return tool_complain(s->tool, "setting up the service needs %s; to run a node without it, use `dfs server -dir ./data %s`",
                             lacking, joins ? "-join TOKEN" : "-ip ADDRESS");
    s->user = user->pw_uid;
    s->group = user->pw_gid;
    return 0;
}

/* ---- the settings ---- */

static int choose_address(const struct service *s, const char *given, const char *masters, char out[OWN_ADDRESS_LIST_MAX])
{
    if (given[0] != '\0' && !addr_text_is_any(given)) { /* each start would detect that anew */
        snprintf(out, OWN_ADDRESS_LIST_MAX, "%s", given);
        return 0;
    }
    if (masters != NULL && !own_address_towards(masters, out))
        return tool_complain(s->tool, "this machine has no route to another one at %s, or is that machine itself", masters);
    uint32_t count = masters != NULL ? 1 : own_address_list(out);

    if (count == 0)
        return tool_complain(s->tool, "this machine has no address that other machines could reach: connect it to the network");
    if (count > 1)
        return tool_usagef(s->tool, "this machine has several addresses (%s): name the one for the cluster with -ip", out);
    return 0;
}

/* Without quotes, a blank and '#' would begin a comment. */
static void put_setting(struct text_buffer *out, const char *name, const char *value)
{
    if (value[0] != '\0')
        text_printf(out, strstr(value, " #") != NULL ? "%s = \"%s\"\n" : "%s = %s\n", name, value);
}

static const char *data_dirs(const struct config *options)
{
    return options->tool.dir[0] != '\0' ? options->tool.dir : SERVICE_DATA;
}

/* The role of the node and its masters are in dfs.key.  Only the founder gets an allowlist, which the others inherit. */
static void format_settings(const struct config *options, const char *ip, struct text_buffer *out)
{
    const char *dirs = data_dirs(options);
    char nbd[ADDR_TEXT_MAX];

    addr_join(bytes_str(ip), DEFAULT_NBD_PORT, nbd);
    text_printf(out, "; Options of this node.  `man dfs.ini` describes the file, and `dfs config check` lists all options.\n\n");
    text_printf(out, "[common]\nip = %s\n", ip);
    put_setting(out, "dir", dirs);
    put_setting(out, "dataCenter", options->common.data_center);
    put_setting(out, "rack", options->common.rack);
    text_printf(out, "s3 = true\nfs = true\nnbd = true\n\n[master]\n");
    if (options->cmd == CMD_INIT)
        text_printf(out, "; Addresses that may use blobs and SeaweedFS's calls without the cluster key, on all nodes.\n"
                         "whiteList = 127.0.0.1\n");
    /* Elections should not wait for the data disks, but a master that has run before stays where its state is. */
    put_setting(out, "dir", holds(dirs, strcspn(dirs, ","), "state") ? "" : SERVICE_STATE);
    text_printf(out, "\n[volume]\n");
    put_setting(out, "journalDir", options->volume.journal_dir);
    text_printf(out, "\n[nbd]\nlisten = %s\nkeysOnly = true\n", nbd);
}

static int ignore_section(void *, const char *, const char *)
{
    return 0;
}

/* The file of the package has one line that is no comment. */
static int note_setting(void *has_settings, const char *name, const char *value, const char *)
{
    *(bool *)has_settings |= strcmp(name, "dir") != 0 || strcmp(value, SERVICE_DATA) != 0;
    return 0;
}

static int write_draft(struct service *s, struct bytes text)
{
    s->has_draft = true;
    if (disk_replace_file(DRAFT, text.p, text.n) != 0 || chown(DRAFT, 0, s->group) != 0 || chmod(DRAFT, DISK_FILE_MODE) != 0)
        return tool_complain(s->tool, "cannot write '" DRAFT "': %m");
    return 0;
}

/* Options cannot change an existing file, but they may be those of an earlier run that has written it. */
static int check_unchanged(const struct service *s, struct bytes text)
{
    char *present = NULL;
    size_t n;
    bool is_same = disk_read_file(INI_OF_SERVICE, INI_BYTES_MAX, &present, &n) == 0 && bytes_eq(bytes_of(present, n), text);

    free(present);
    return is_same ? 0 : tool_usage(s->tool, INI_OF_SERVICE " already has settings: edit that file instead of giving options");
}

static int plan_settings(struct service *s, const struct config *options, const char *masters)
{
    bool has_options = options->tool.node[0] != '\0' || options->tool.dir[0] != '\0' || options->volume.journal_dir[0] != '\0' ||
                       options->common.data_center[0] != '\0' || options->common.rack[0] != '\0';
    bool has_settings = false;
    char ip[OWN_ADDRESS_LIST_MAX];
    struct text_buffer text = {0};

    if (disk_stat(INI_OF_SERVICE, &(struct stat){0}) == 0 &&
        ini_each(INI_OF_SERVICE, NULL, ignore_section, note_setting, &has_settings) != 0)
        return 2;
    if (has_settings && !has_options)
        return 0;
    int status = choose_address(s, options->tool.node, masters, ip);

    if (status != 0)
        return status;
    format_settings(options, ip, &text);
    if (text.failed)
        status = tool_complain(s->tool, "out of memory");
    else
        status = has_settings ? check_unchanged(s, bytes_of(text.data, text.len)) : write_draft(s, bytes_of(text.data, text.len));
    text_release(&text);
    return status;
}

/* Comments, quotes and blanks have a meaning in dfs.ini, so not every value can be written there. */
static int check_read_back(const struct service *s, const struct config *options)
{
    const struct config *c = &s->config;
    const char *const values[][2] = {{data_dirs(options), c->common.dir},
                                     {options->volume.journal_dir, c->volume.journal_dir},
                                     {options->common.data_center, c->common.data_center},
                                     {options->common.rack, c->common.rack}};

    for (size_t i = 0; i < ARRAY_LEN(values); i++)
        if (values[i][0][0] != '\0' && strcmp(values[i][0], values[i][1]) != 0)
            return tool_usagef(s->tool, "dfs.ini would turn '%s' into '%s': choose a plainer name", values[i][0], values[i][1]);
    return 0;
}

/* Returns a variable of this shell that would configure a daemon, or NULL.  One that the draft overrides with another value counts
 * too, because the draft may only have a default. */
static const char *find_variable(const struct service *s, struct variable_name *buffer)
{
    const char *setting;

    for (const struct option_origin *g = s->config.given; g < s->config.given + option_count; g++) {
        const char *name = s->has_draft && g->overridden != NULL ? g->overridden : g->where;
        const char *value = name != NULL ? getenv(name) : NULL;

        if (value != NULL && (name == g->where || strcmp(value, g->value) != 0))
            return name;
    }
    for (size_t i = 0; (setting = security_setting_name(i / 2)) != NULL; i++) {
        *buffer = settings_variable_name(i % 2 == 0 ? "DFS_" : "WEED_", setting);
        if (getenv(buffer->text) != NULL)
            return buffer->text;
    }
    return NULL;
}

/* Debian resolves the machine's own name to a loopback address. */
static bool is_loopback(const char *host)
{
    struct addr a = {.port = 1};

    snprintf(a.host, sizeof a.host, "%s", host);
    return addr_text_is_loopback(addr_look_up(&a) == 0 ? strsep(&(char *){a.host}, ",") : host);
}

static int read_settings(struct service *s)
{
    static char service[] = "-service", present[] = "-conf=" INI_OF_SERVICE, draft[] = "-conf=" DRAFT;
    static char *argv[] = {service, NULL, NULL};
    struct variable_name buffer;
    const char *ip, *variable;
    int rest;

    argv[1] = s->has_draft ? draft : present;
    if (chdir("/") != 0 || config_init(&s->config) != 0 || option_sources_read(&s->config, CMD_SERVER, 2, argv, &rest) != 0 ||
        config_finish(&s->config, CMD_SERVER) != 0)
        return 2;
    if ((variable = find_variable(s, &buffer)) != NULL)
        return tool_usagef(s->tool, "the service would not get the variable %s: unset it, and use an option or " INI_OF_SERVICE,
                           variable);
    ip = s->config.common.ip;
    if (is_loopback(ip))
        return tool_usagef(s->tool, "other machines cannot reach %s: %s", ip,
                           s->has_draft ? "give another address with -ip" : "set `ip` in " INI_OF_SERVICE);
    if (s->has_draft && !listener_can_bind(ip))
        return tool_usagef(s->tool, "%s is no address of this machine", ip);
    snprintf(s->key_path, sizeof s->key_path, "%s/" DFS_KEY_NAME, s->config.master.dir);
    return 0;
}

/* ---- the directories ---- */

/* That of the master comes first, because the journal directory usually lies in it.  NULL after the last. */
static const char *dir_at(const struct service *s, uint32_t i)
{
    return i == 0 ? s->config.master.dir : i <= s->config.volume.dir_count ? s->config.volume.dirs[i - 1] : NULL;
}

/* For a directory that is yet to be created, it gives the parent. */
static void resolve_links(const char *dir, char out[PATH_MAX])
{
    char copy[PATH_MAX];

    snprintf(copy, sizeof copy, "%s", dir);
    if (realpath(dir, out) == NULL && realpath(dirname(copy), out) == NULL)
        snprintf(out, PATH_MAX, "%s", dir);
}

static bool lies_in(const char *dir, const char *top)
{
    size_t n = strlen(top);

    return strncmp(dir, top, n) == 0 && (dir[n] == '/' || dir[n] == '\0');
}

/* The unit hides these from the daemon, or makes them read-only.  Data in its private /tmp would be lost at each stop, and
 * data in /run or /dev at each boot. */
static int check_visible(const struct service *s, const char *dir)
{
    static const char *const closed[] = {"/home", "/root", "/run", "/dev", "/tmp", "/var/tmp", "/usr", "/boot", "/etc"};
    char real[PATH_MAX];

    if (dir[0] != '/')
        return tool_usagef(s->tool, "directory '%s' needs an absolute path", dir);
    resolve_links(dir, real);
    for (size_t i = 0; i < ARRAY_LEN(closed); i++)
        if (lies_in(dir, closed[i]) || lies_in(real, closed[i]))
            return tool_usagef(s->tool, "the service cannot keep data below %s: choose another directory than '%s'", closed[i],
                               dir);
    return 0;
}

int service_plan(struct service *s, const struct config *options, const char *masters)
{
    int status = check_host(s, masters != NULL);

    if (status == 0)
        status = plan_settings(s, options, masters);
    if (status == 0)
        status = read_settings(s);
    if (status == 0 && s->has_draft)
        status = check_read_back(s, options);
    for (uint32_t i = 0; status == 0 && dir_at(s, i) != NULL; i++)
        status = check_visible(s, dir_at(s, i));
    return status;
}

const char *service_used_dir(const struct service *s)
{
    static const char *const markers[] = {MARKER_FILE_NAMES, "state"};
    const char *dir;

    for (uint32_t i = 0; (dir = dir_at(s, i)) != NULL; i++)
        for (size_t m = 0; m < ARRAY_LEN(markers); m++)
            if (holds(dir, strlen(dir), markers[m]))
                return dir;
    return NULL;
}

static int is_content(const char *name, void *)
{
    return strcmp(name, "lost+found") != 0;
}

/* The service's user may own the parent, and so could make a link to any empty directory of root. */
static int give_dir(const struct service *s, const char *dir)
{
    char path[PATH_MAX];
    size_t n = strlen(dir);
    int fd = -1, status = 0;

    while (n > 1 && dir[n - 1] == '/') /* with which a link would be followed */
        n--;
    snprintf(path, sizeof path, "%.*s", (int)n, dir);
    if (disk_open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW, &fd) != 0 || fchown(fd, s->user, s->group) != 0 ||
        fchmod(fd, DISK_FOLDER_MODE) != 0)
        status = tool_complain(s->tool, "cannot give '%s' to the user " SERVICE_USER ": %s", dir,
                               errno == ENOTDIR ? "it is a symbolic link; name its target instead" : strerror(errno));
    disk_close(&fd);
    return status;
}

static int prepare_dir(const struct service *s, const char *dir, bool is_needed_now)
{
    struct stat st;

    if (!is_needed_now && disk_stat(dir, &st) != 0)
        return 0;
    if (disk_mkdir(dir) != 0 || disk_stat(dir, &st) != 0)
        return tool_complain(s->tool, "cannot create directory '%s': %m", dir);
    if (st.st_uid == s->user)
        return 0;
    if (disk_list(dir, is_content, NULL) != 0)
        return tool_complain(s->tool,
                             "'%s' has files, and does not belong to the user " SERVICE_USER ": name an empty directory "
                             "with -dir, or if these are files of dfs, run `chown -R " SERVICE_USER ": %s`",
                             dir, dir);
    return is_needed_now ? give_dir(s, dir) : 0;
}

/* The master's directory is to get dfs.key. */
static int prepare_dirs(const struct service *s, bool prepares_all)
{
    int status = 0;

    for (uint32_t i = 0; status == 0 && dir_at(s, i) != NULL; i++)
        status = prepare_dir(s, dir_at(s, i), prepares_all || i == 0);
    return status;
}

int service_check_dirs(const struct service *s)
{
    return prepare_dirs(s, false);
}

/* ---- the unit ---- */

static bool systemctl(const char *verb)
{
    return program_run((const char *[]){"systemctl", "--quiet", verb, UNIT, NULL}) == 0;
}

/* Names the unit of the mount that has the directory, as systemd-escape does, unless that is the root. */
static void put_mount_unit(struct text_buffer *out, const char *dir)
{
    char path[PATH_MAX];
    struct statx st;

    resolve_links(dir, path);
    while (path[0] != '\0' && statx(AT_FDCWD, path, 0, 0, &st) == 0 && (st.stx_attributes & STATX_ATTR_MOUNT_ROOT) == 0)
        *strrchr(path, '/') = '\0';
    if (strlen(path) <= 1)
        return;
    text_printf(out, "After=");
    for (const char *p = path + 1; *p != '\0'; p++) {
        bool is_plain = ascii_is_alnum(*p) || strchr(p == path + 1 ? "/:_" : "/:_.", *p) != NULL;

        text_printf(out, is_plain ? "%c" : "\\x%02x", *p == '/' ? '-' : (unsigned char)*p);
    }
    text_printf(out, ".mount\n");
}

/* A mount with `nofail` or `_netdev` may otherwise come after the service.  It is not required, because a node must start although
 * one of its disks is dead. */
static int write_drop_in(const struct service *s)
{
    struct text_buffer text = {0};

    text_printf(&text,
                "# `dfs init` and `dfs join` write this file.  The service starts after the mounts of its directories.\n[Unit]\n");
    for (uint32_t i = 0; dir_at(s, i) != NULL; i++)
        put_mount_unit(&text, dir_at(s, i));
    int rc = text.failed ? DFS_ENOMEM : address_file_create_parents(DROP_IN);

    if (rc == 0)
        rc = disk_replace_file(DROP_IN, text.data, text.len);
    if (rc == 0 && (chmod(DROP_IN, 0644) != 0 || chmod(DROP_IN_DIR, 0755) != 0)) /* or else systemd warns */
        rc = dfs_err_from_errno(errno);
    text_release(&text);
    return rc == 0 ? 0 : tool_complain(s->tool, "cannot write '" DROP_IN "': %s", dfs_err_text(rc));
}

int service_start(struct service *s)
{
    const char *start = s->has_draft ? "restart" : "start"; /* with -force, a daemon may be running without settings */

    if (prepare_dirs(s, true) != 0 || write_drop_in(s) != 0) /* `enable` makes systemd read that */
        return 1;
    if (s->has_draft && (disk_rename(DRAFT, INI_OF_SERVICE) != 0 || disk_sync_folder(INI_DIR) != 0))
        return tool_complain(s->tool, "cannot write '" INI_OF_SERVICE "': %m");
    if (!s->has_draft)
        printf(INI_OF_SERVICE " already has settings, and was not changed.\n");
    s->has_draft = false;
    if (!systemctl("enable") || !systemctl(start))
        return tool_complain(s->tool, "the service has not started: correct what `journalctl -u " UNIT "` reports, and run this "
                                      "command again");
    return 0;
}

void service_release(struct service *s)
{
    if (s->has_draft)
        (void)disk_unlink(DRAFT);
    config_release(&s->config);
}
