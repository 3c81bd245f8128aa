import { append } from './append.js'
import { bank } from './bank.js'
import { batch } from './batch.js'
import { counter } from './counter.js'
import { entityIndex } from './entity-index/workload.js'
import { listAppend } from './list-append.js'
import { longRead } from './long-read.js'
import { merge } from './merge.js'
import { register } from './register.js'
import { scan } from './scan.js'
import { set } from './set.js'
import type { Workload } from './types.js'

/** All workloads, in the order of `--list`. */
export const workloads: readonly Workload[] = [
  register,
  set,
  append,
  counter,
  scan,
  longRead,
  batch,
  bank,
  listAppend,
  merge,
  entityIndex,
]
