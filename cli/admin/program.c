/* Spawns a program, and waits for its exit. */
#include "cli/admin/program.h"

#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include "net/sys/eintr.h"

int program_run(const char *const *argv)
{
    pid_t child;
    int status;
    int error = posix_spawnp(&child, argv[0], NULL, NULL, (char *const *)argv, environ);

    if (error != 0)
        return error;
    return RETRY_EINTR(waitpid(child, &status, 0)) != -1 && status == 0 ? 0 : -1;
}
