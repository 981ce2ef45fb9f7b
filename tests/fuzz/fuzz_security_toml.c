/* Fuzzes security.toml. The input is either accepted, or rejected with one line that names the file. */
#include "conf/security/security_settings.h"
#include "needle/check.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct security_settings s;

    security_settings_init(&s);
    security_settings_begin(&s, "f");
    if (security_settings_from_toml(&s, bytes_of(data, size)) != 0)
        CHECK(strncmp(s.error, "f:", 2) == 0 && strchr(s.error, '\n') == NULL);
    else
        CHECK(s.error[0] == '\0' && (s.options.write.key.text[0] == '\0' || s.secret_where != NULL));
    return 0;
}
