/* Any bytes as a dfs.ini and as a file of -options, read as by a daemon at SIGHUP. */
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "conf/config.h"
#include "conf/config_error.h"
#include "conf/ini.h"
#include "needle/check.h"
#include "net/sys/log.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    int fd = memfd_create("ini", 0);
    struct config c;
    char path[32];

    CHECK(fd != -1 && write(fd, data, size) == (ssize_t)size && config_init(&c) == 0);
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    log_threshold = LOG_ERROR;
    config_errors_to_log();
    c.again = true;
    ini_read(&c, CMD_SERVER, path);
    options_file_read(&c, CMD_SERVER, path);
    if (config_finish(&c, CMD_SERVER) == 0)
        CHECK(c.volume.dir_count > 0 && c.master.dir[0] != '\0');
    config_release(&c);
    close(fd);
    return 0;
}
