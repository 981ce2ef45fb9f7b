/* Maps each command to the function that runs it. */
#include "cli/commands.h"

#include <jansson.h>
#include <string.h>

#include "cli/admin/tool.h"
#include "cli/admin/tool_run.h"
#include "cli/backup/backup_command.h"
#include "cli/cert.h"
#include "cli/csi/csi_command.h"
#include "cli/daemon/dfs_server.h"
#include "cli/daemon/probe.h"
#include "cli/du/du.h"
#include "cli/fs/fs_commands.h"
#include "cli/fs/fs_get.h"
#include "cli/fs/fs_ls.h"
#include "cli/fs/fs_undo.h"
#include "cli/fs/user_access.h"
#include "cli/journal/journal_tool.h"
#include "cli/machine/machine_commands.h"
#include "cli/mount/mount_command.h"
#include "cli/mount/umount_command.h"
#include "cli/nbd/attach/attach_command.h"
#include "cli/nbd/attach/detach_command.h"
#include "cli/nbd/disk_commands.h"
#include "cli/nbd/disk_undo.h"
#include "cli/nbd/key_commands.h"
#include "cli/restore/clone_command.h"
#include "cli/restore/offline/offline_tenants.h"
#include "cli/restore/offline/revocations.h"
#include "cli/restore/restore_command.h"
#include "cli/restore/saved_check.h"
#include "cli/s3/address.h"
#include "cli/s3/check.h"
#include "cli/s3/import/import.h"
#include "cli/s3/s3_commands.h"
#include "cli/s3/s3_ls.h"
#include "cli/s3/s3_roles.h"
#include "cli/s3/s3_targets.h"
#include "cli/s3/s3_undo.h"
#include "cli/secret_command.h"
#include "cli/setup/setup_commands.h"
#include "cli/undo/undo.h"
#include "cli/version.h"
#include "conf/key_file.h"
#include "needle/check.h"
#include "net/text/json_print.h"

/* The commands that need only the options of a tool and their arguments. */
static int (*const tools[CMD_COUNT])(const struct tool_options *o, int argc, char **argv) = {
    [CMD_PUT] = tool_put,
    [CMD_GET] = tool_get,
    [CMD_RM] = tool_rm,
    [CMD_UPLOAD] = tool_upload,
    [CMD_DOWNLOAD] = tool_download,
    [CMD_DELETE] = tool_delete,
    [CMD_S3_KEY] = tool_s3_key,
    [CMD_S3_ALLOW] = tool_s3_allow,
    [CMD_S3_POLICY] = tool_s3_policy,
    [CMD_S3_ROLE] = tool_s3_role,
    [CMD_S3_BUCKET] = tool_s3_bucket,
    [CMD_S3_TARGET] = tool_s3_target,
    [CMD_S3_IMPORT] = tool_s3_import,
    [CMD_NODE_LS] = tool_node_ls,
    [CMD_DISK_LS] = tool_disk_ls,
    [CMD_VOLUME_LS] = tool_volume_ls,
    [CMD_COLLECTION_LS] = tool_collection_ls,
    [CMD_CLUSTER] = tool_cluster,
    [CMD_OK_TO_STOP] = tool_ok_to_stop,
    [CMD_DRAIN] = tool_drain,
    [CMD_SEAL] = tool_seal,
    [CMD_UNSEAL] = tool_unseal,
    [CMD_COLLECTION_RM] = tool_collection_rm,
    [CMD_SCRUB] = tool_scrub,
    [CMD_VACUUM] = tool_vacuum,
    [CMD_DISK_DRAIN] = tool_disk_drain,
    [CMD_MOVE] = tool_move,
    [CMD_ACCEPT] = tool_accept,
    [CMD_DISK_REPLACE] = tool_disk_replace,
    [CMD_DISK_CLEAR] = tool_disk_clear,
    [CMD_COLLECTION_SET] = tool_collection_set,
    [CMD_EC_STATUS] = tool_ec_status,
    [CMD_EC_POLICY] = tool_ec_policy,
    [CMD_EC_ENCODE] = tool_ec_encode,
    [CMD_EC_DISCARD] = tool_ec_discard,
    [CMD_EC_ADOPT] = tool_ec_adopt,
    [CMD_JOURNAL_CHECK] = tool_journal_check,
    [CMD_JOURNAL_ACCEPT] = tool_journal_accept,
    [CMD_JOURNAL_UNPIN] = tool_journal_unpin,
    [CMD_SECRET] = tool_secret,
    [CMD_TOKEN] = tool_token,
    [CMD_KEY_STATUS] = tool_key_status,
    [CMD_KEY_ROTATE] = tool_key_rotate_with_secrets,
    [CMD_KEY_ENFORCE] = tool_key_enforce,
    [CMD_NODE_RM] = tool_node_rm,
};

/* Whether any argument is an address with this scheme. */
static bool names_scheme(const char *scheme, int argc, char **argv)
{
    for (int i = 0; i < argc; i++)
        if (strncmp(argv[i], scheme, strlen(scheme)) == 0)
            return true;
    return false;
}

static bool names_path_in_mount(int argc, char **argv)
{
    for (int i = 0; i < argc; i++)
        if (user_access_is_in_mount(argv[i]))
            return true;
    return false;
}

static bool is_about_files(const struct tool_options *o, int argc, char **argv)
{
    return names_scheme(FS_SCHEME, argc, argv) || o->key_file[0] != '\0' || o->snapshot[0] != '\0' || o->lists_snapshots;
}

bool command_needs_only_mounts(const struct config *c, enum command_id cmd, int argc, char **argv)
{
    bool reads_snapshots = (cmd == CMD_LS || cmd == CMD_GET || cmd == CMD_DOWNLOAD) && is_about_files(&c->tool, argc, argv);

    return (cmd == CMD_UNDO || reads_snapshots) && !names_scheme(FS_SCHEME, argc, argv) && !names_scheme(DISK_SCHEME, argc, argv) &&
           names_path_in_mount(argc, argv);
}

enum command_id command_for_security(enum command_id cmd, int argc, char **argv)
{
    return (cmd == CMD_GET || cmd == CMD_DOWNLOAD) && names_scheme(FS_SCHEME, argc, argv) ? CMD_LS : cmd;
}

static int undo_volumes(const struct tool_options *o, int argc, char **argv)
{
    int status = tool_undo(o, argc, argv);

    return status == 0 && argc == 0 && o->collection[0] == '\0' ? tool_disk_undo(o, 0, argv) : status;
}

/* Keeps the first of equal arguments, and returns the new count.  A second purge of an address would find nothing, and fail. */
static int drop_repeated(int argc, char **argv)
{
    json_t *seen = json_object();
    int count = 0;

    for (int i = 0; i < argc; i++)
        if (json_object_get(seen, argv[i]) == NULL)
            (void)json_object_set_new_nocheck(seen, argv[count++] = argv[i], json_null());
    json_decref(seen);
    return count;
}

/* With -all, the trash of the disks goes first, because that deletes needles. */
static int purge_volumes(const struct tool_options *o, int argc, char **argv)
{
    int status = o->purge_all && argc == 0 && o->collection[0] == '\0' && !o->is_prefix ? tool_disk_purge(o, 0, argv) : 0;

    return status | tool_purge(o, argc, argv);
}

static int show_space(const struct tool_options *o, int argc, char **argv)
{
    const char *address = argc > 0 ? argv[0] : "";
    bool is_table = argc == 0 || strcmp(address, S3_SCHEME) == 0 || strcmp(address, FS_SCHEME) == 0 ||
                    strcmp(address, DISK_SCHEME) == 0;

    if (argc > 1 || (!is_table && !names_scheme(S3_SCHEME, argc, argv) && !names_scheme(FS_SCHEME, argc, argv)))
        return tool_usage(DU_TOOL, "name at most one s3://BUCKET/PREFIX or fs://NAME/PATH. For a path in a mount use `du`, and for "
                                   "a disk `dfs nbd info`");
    if (!is_table && names_scheme(FS_SCHEME, argc, argv))
        return du_files(o, address);
    if (o->key_file[0] != '\0')
        return tool_usage(DU_TOOL, "a -keyFile needs the address of its own files, such as fs://NAME/PATH");
    return is_table ? du_cluster(o, address) : du_objects(o, address);
}

static int restore_cluster(const struct config *c, int argc, char **argv)
{
    struct earlier_tenants earlier = {0};
    const struct saved_hooks hooks = {saved_check, offline_tenants_roll_back, offline_tenants_limit_access, offline_tenants_name,
                                      revocations_apply, &earlier};
    int status = tool_restore(&c->files, &hooks, argc, argv);

    free(earlier.v);
    return status;
}

int command_run(struct config *c, enum command_id cmd, int argc, char **argv)
{
    benchmark_version_text = version_text();
    switch (cmd) {
    case CMD_SERVER:
        return daemons_run(c, c->common.run_volume);
    case CMD_VOLUME:
        return daemons_run(c, true);
    case CMD_MASTER:
    case CMD_NBD:
    case CMD_S3:
    case CMD_FS:
        return daemons_run(c, false);
    case CMD_INIT:
        return setup_init(c);
    case CMD_JOIN:
        return setup_join(c, argc, argv);
    case CMD_PROBE:
        return probe_main(c->common.probe_socket);
    case CMD_CONFIG: /* reading was all */
        return 0;
    case CMD_BENCHMARK:
        return benchmark_run(&c->bench);
    case CMD_OBJECTS:
        return mode_objects(&c->mode, argc, argv);
    case CMD_CLEANUP:
        return mode_cleanup(&c->mode, argc, argv);
    case CMD_MIX:
        return mode_mix(&c->mode, argc, argv);
    case CMD_RECORDS:
        return mode_records(&c->mode, argc, argv);
    case CMD_BENCHMARK_S3:
        return mode_s3(&c->mode, argc, argv);
    case CMD_AGENT:
        return mode_agent(&c->mode, argc, argv);
    case CMD_PLOT:
        return plot_main(&c->plot, argc, argv);
    case CMD_COMPARE:
        return compare_main(&c->compare, argc, argv);
    case CMD_FS_CLONE:
        return tool_fs_clone(&c->tool, argc, argv);
    case CMD_NBD_KEY:
        return tool_nbd_key(&c->tool, argc, argv);
    case CMD_NBD_ATTACH:
        return attach_command_run(&c->tool, argc, argv);
    case CMD_NBD_DETACH:
        return detach_command_run(&c->tool, argc, argv);
    case CMD_MOUNT:
        return mount_command_run(c, argc, argv);
    case CMD_UMOUNT:
        return umount_command_run(&c->tool, argc, argv);
    case CMD_CSI_CONTROLLER:
        return csi_controller_run(c, argc, argv);
    case CMD_CSI_NODE:
        return csi_node_run(c, argc, argv);
    case CMD_LS:
        if (is_about_files(&c->tool, argc, argv))
            return tool_ls_directory(&c->tool, argc, argv);
        return argc != 0 ? tool_s3_ls(&c->tool, argc, argv) : tool_ls(&c->tool, argc, argv);
    case CMD_GET:
    case CMD_DOWNLOAD:
        return (is_about_files(&c->tool, argc, argv) ? tool_get_from_snapshot : tools[cmd])(&c->tool, argc, argv);
    case CMD_UNDO:
        if (names_scheme(DISK_SCHEME, argc, argv) && c->tool.key_file[0] == '\0')
            return tool_disk_undo(&c->tool, argc, argv);
        if (is_about_files(&c->tool, argc, argv) || names_path_in_mount(argc, argv))
            return tool_fs_undo(&c->tool, argc, argv);
        return names_scheme(S3_SCHEME, argc, argv) ? tool_s3_undo(&c->tool, argc, argv) : undo_volumes(&c->tool, argc, argv);
    case CMD_PURGE:
        argc = drop_repeated(argc, argv);
        if (names_scheme(DISK_SCHEME, argc, argv))
            return tool_disk_purge(&c->tool, argc, argv);
        if (names_scheme(FS_SCHEME, argc, argv))
            return tool_fs_purge(&c->tool, argc, argv);
        return names_scheme(S3_SCHEME, argc, argv) ? tool_s3_purge(&c->tool, argc, argv) : purge_volumes(&c->tool, argc, argv);
    case CMD_KEY:
        return key_command(c->common.key_file, c->tool.json, argc, argv);
    case CMD_STATUS:
        return tool_status(&c->tool);
    case CMD_TOP:
        return tool_top(&c->tool);
    case CMD_DU:
        return show_space(&c->tool, argc, argv);
    case CMD_BALANCE:
        return tool_balance(&c->tool);
    case CMD_JOURNAL_REBUILD:
        return tool_journal_rebuild(&c->tool, s3_check_after_restore);
    case CMD_BACKUP:
        return backup_command_run(&c->files, argc, argv);
    case CMD_RESTORE:
        c->files.json = c->tool.json;
        if (c->tool.json)
            json_print_divert_text();
        if (restore_is_partial(c, argc))
            return restore_partial(c, argc, argv);
        return restore_cluster(c, argc, argv);
    case CMD_CHECK:
    case CMD_FIX:
        return check_main(&c->files, cmd == CMD_FIX && !c->tool.dry_run, argc, argv);
    case CMD_EXPORT:
        return export_main(&c->files, argc, argv);
    case CMD_EC_JOIN:
        return join_main(&c->files, argc, argv);
    case CMD_SHOW:
        return show_main(&c->files, argc, argv);
    case CMD_CERT:
        return cert_main(c->common.cert_days, c->tool.json, argc, argv);
    case CMD_S3_CHECK:
        return tool_s3_check(&c->tool);
    default:
        if (command_table[cmd].group == GROUP_DISKS)
            return disk_command(cmd, &c->tool, argc, argv);
        if (command_table[cmd].group == GROUP_FILE_SYSTEMS)
            return fs_command(cmd, &c->tool, argc, argv);
        CHECK(tools[cmd] != NULL);
        return tools[cmd](&c->tool, argc, argv);
    }
}
