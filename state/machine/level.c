#include "state/machine/level.h"

uint32_t machine_level_max(void)
{
    return MACHINE_LEVEL_1_0;
}

uint32_t machine_level_needed(Holdfastpb__Command__CommandCase command)
{
    bool is_new = command == HOLDFASTPB__COMMAND__COMMAND_REPAIR ||
                  command == HOLDFASTPB__COMMAND__COMMAND_QUOTA_SET ||
                  command == HOLDFASTPB__COMMAND__COMMAND_QUOTA_VERDICTS;
    return is_new ? MACHINE_LEVEL_1_0 : MACHINE_LEVEL_FIRST;
}
