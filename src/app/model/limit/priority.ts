/** The priorities by which waiting work is served, from 1 (first) to 5 (last). */
import { invalidArgument } from '../../../common/base/arguments.js'
import type { Priority } from './types.js'

export const PRIORITIES: readonly Priority[] = [1, 2, 3, 4, 5]
export const PRIORITY_DEFAULT: Priority = 3

export function expectPriority(priority: unknown): asserts priority is Priority | undefined {
  if (priority === undefined || PRIORITIES.includes(priority as Priority)) return
  throw invalidArgument('priority', priority, 'a whole number from 1 (first) to 5 (last)')
}
