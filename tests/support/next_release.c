#include "tests/support/next_release.h"

#include "state/machine/level.h"

typeof(machine_level_max) __real_machine_level_max, __wrap_machine_level_max;
typeof(machine_level_needed) __real_machine_level_needed, __wrap_machine_level_needed;

uint32_t __wrap_machine_level_max(void)
{
    return __real_machine_level_max() + next_release_is_active();
}

uint32_t __wrap_machine_level_needed(Holdfastpb__Command__CommandCase command)
{
    if (command == HOLDFASTPB__COMMAND__COMMAND_REPLAY && next_release_is_active())
        return __wrap_machine_level_max();
    return __real_machine_level_needed(command);
}
