import { spawnSync } from 'node:child_process'

/** A command prefix that runs a program as PID 1 of its own PID namespace, as in a container. */
export const PID_NAMESPACE_PREFIX = ['unshare', '--pid', '--fork', '--kill-child', '--mount-proc'] as const

/** Whether `PID_NAMESPACE_PREFIX` works here. It needs Linux and root. */
export const canUsePidNamespace =
  spawnSync(PID_NAMESPACE_PREFIX[0], [...PID_NAMESPACE_PREFIX.slice(1), 'true']).status === 0
