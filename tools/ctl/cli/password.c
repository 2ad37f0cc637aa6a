#include "tools/ctl/cli/password.h"

#include <ctype.h>
#include <errno.h>
#include <string.h>
#include <termios.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/buffer.h"
#include "client/secret.h"

bool ctl_password_prompt(const char *prompt, char *ret_password, struct ctl_error *ret_error)
{
    struct termios shown;
    FILE *terminal = fopen("/dev/tty", "r+e");
    if (terminal == NULL || tcgetattr(fileno(terminal), &shown) != 0) {
        ctl_fail(ret_error, CTL_EXIT_ERROR, "open /dev/tty: %s", strerror(errno));
        if (terminal != NULL)
            fclose(terminal);
        return false;
    }
    struct termios hidden = shown;
    hidden.c_lflag &= (tcflag_t)~ECHO;
    fputs(prompt, terminal);
    fflush(terminal);
    IGNORE(tcsetattr(fileno(terminal), TCSAFLUSH, &hidden) != 0, "echo merely stays on");
    bool ok = fgets(ret_password, CTL_PASSWORD_BYTES_MAX, terminal) != NULL;
    IGNORE(tcsetattr(fileno(terminal), TCSAFLUSH, &shown) != 0, "no way to recover");
    fputc('\n', terminal);
    fclose(terminal);
    if (!ok)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "no password was entered");
    ret_password[strcspn(ret_password, "\r\n")] = '\0';
    return true;
}

bool ctl_password_new(const char *user, char *ret_password, struct ctl_error *ret_error)
{
    char prompt[256];
    char again[CTL_PASSWORD_BYTES_MAX];
    struct ctl_error why;
    IGNORE(snprintf(prompt, sizeof prompt, "Password of %.100s: ", user) < 0, "display only");
    if (!ctl_password_prompt(prompt, ret_password, &why))
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "failed to ask password: %s",
                        why.cause.message);
    if (ret_password[0] == '\0')
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "empty password");
    IGNORE(snprintf(prompt, sizeof prompt,
                    "Type password of %.100s again for confirmation: ", user) < 0,
           "display only");
    if (!ctl_password_prompt(prompt, again, &why))
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "failed to ask password: %s",
                        why.cause.message);
    return strcmp(ret_password, again) == 0 ||
           ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "given passwords are different");
}

void ctl_password_read(FILE *in, char *ret_password)
{
    struct buffer password = buffer_text(ret_password, CTL_PASSWORD_BYTES_MAX);
    int c = getc(in);
    while (c != EOF && !isspace(c) && buffer_add_byte(&password, (uint8_t)c))
        c = getc(in);
}

void ctl_passwords_hide(struct ctl_args *args)
{
    for (size_t i = 0; i < args->setting_count; i++) {
        struct ctl_setting *s = &args->settings[i];
        if (s->is_given && s->flag->tag != CTL_TAG_NONE)
            s->value.text =
                secret_take(s->value.text, s->flag->tag == CTL_TAG_CREDENTIALS ? ':' : '\0');
    }
    bool adds_user = args->command && strcmp(args->command->name, "user add") == 0;
    if (adds_user && args->argument_count > 0)
        args->arguments[0] = secret_take(args->arguments[0], ':');
}

bool ctl_user_parse(struct ctl *ctl, struct ctl_error *ret_error)
{
    struct slice user = ctl_flag_slice(&ctl->args, &ctl_user_flag);
    struct slice password = ctl_flag_slice(&ctl->args, &ctl_password_flag);
    ctl->token = NULL;
    if (user.size >= sizeof ctl->user || password.size >= sizeof ctl->password)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "--user or --password is too long");
    memcpy(ctl->user, user.data, user.size);
    ctl->user[user.size] = '\0';
    if (user.size == 0)
        return true;
    if (password.size > 0) {
        memcpy(ctl->password, password.data, password.size);
        ctl->password[password.size] = '\0';
        return true;
    }
    char *colon = strchr(ctl->user, ':');
    if (colon == NULL)
        return ctl_password_prompt("Password: ", ctl->password, ret_error);
    memcpy(ctl->password, colon + 1, strlen(colon + 1) + 1);
    *colon = '\0';
    return true;
}

bool ctl_credentials_parse(struct ctl *ctl, struct ctl_error *ret_error)
{
    ctl->token = ctl_flag_text(&ctl->args, &ctl_auth_jwt_token_flag);
    return ctl->token[0] != '\0' || ctl_user_parse(ctl, ret_error);
}
