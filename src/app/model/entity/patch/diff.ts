import { isRecord } from '../equality.js'
import { alignItems, alignUnits } from './align.js'
import { type Patch, type PatchOperation, pointerTo } from './json-patch.js'

/** About what an operation takes as JSON, without its path and value. */
const OPERATION_BYTES = { add: 32, replace: 36, remove: 26, splice: 64 }
/** A patch may exceed the whole value by this much, so that the unchanged parts of small objects keep their identity. */
const SLACK_BYTES = 64

export interface DiffOptions {
  /** Whether the patch must be plain RFC 6902, without `splice`. */
  readonly isStandard?: boolean
}

/**
 * Computes a patch from one JSON value to another, which costs about the size of the change. Any part is replaced
 * as a whole if that is smaller. For a given depth, the time is about linear in the size of the values.
 */
export function diff(before: unknown, after: unknown, { isStandard = false }: DiffOptions = {}): Patch {
  const builder = new PatchBuilder(isStandard)
  builder.compare(before, after, '')
  return builder.patch
}

/** A stretch of an array that has no counterpart. All operations before it have been applied, so it starts at `at`. */
interface Gap {
  readonly at: number
  readonly removed: readonly unknown[]
  readonly inserted: readonly unknown[]
}

class PatchBuilder {
  readonly patch: Patch = []
  readonly #isStandard: boolean
  /** The estimated size of the patch. */
  #bytes = 0

  constructor(isStandard: boolean) {
    this.#isStandard = isStandard
  }

  compare(before: unknown, after: unknown, path: string): void {
    if (Object.is(before, after)) return
    const lengthBefore = this.patch.length
    const bytesBefore = this.#bytes
    if (this.#compareParts(before, after, path)) {
      if (this.patch.length === lengthBefore) return
      const slack = isRecord(after) || Array.isArray(after) ? SLACK_BYTES : 0
      const breakEven = this.#bytes - bytesBefore - OPERATION_BYTES.replace - path.length - slack
      if (sizeOf(after, breakEven) >= breakEven) return
      this.patch.length = lengthBefore
      this.#bytes = bytesBefore
    }
    this.#push({ op: 'replace', path, value: after })
  }

  /** Adds operations for the parts of two values. Returns false if the values have no parts in common. */
  #compareParts(before: unknown, after: unknown, path: string): boolean {
    if (isRecord(before) && isRecord(after)) this.#compareRecords(before, after, path)
    else if (Array.isArray(before) && Array.isArray(after)) this.#compareArrays(before, after, path)
    else if (this.#isStandard) return false
    else if (typeof before === 'string' && typeof after === 'string') this.#compareTexts(before, after, path)
    else return false
    return true
  }

  #compareRecords(before: Record<string, unknown>, after: Record<string, unknown>, path: string): void {
    const oldNames = Object.keys(before)
    const names = Object.keys(after)
    const isSameShape = oldNames.length === names.length && names.every((name, at) => name === oldNames[at])
    const kept = isSameShape ? null : namesInPlace(oldNames, names)
    for (const name of oldNames) {
      if (kept?.has(name) === false) this.#push({ op: 'remove', path: pointerTo(path, name) })
    }
    for (const name of names) {
      if (kept?.has(name) === false) this.#push({ op: 'add', path: pointerTo(path, name), value: after[name] })
      else if (!Object.is(before[name], after[name])) this.compare(before[name], after[name], pointerTo(path, name))
    }
  }

  #compareArrays(before: readonly unknown[], after: readonly unknown[], path: string): void {
    const { prefix, suffix, matches } = alignItems(before, after)
    const end = { before: before.length - suffix, after: after.length - suffix, count: 0 }
    // Equal items may still differ in the order of their properties, which a page can show.
    const runs = [{ before: 0, after: 0, count: prefix }, ...matches, { ...end, count: suffix }]
    let done = { before: 0, after: 0 }
    for (const run of runs) {
      const removed = before.slice(done.before, run.before)
      const inserted = after.slice(done.after, run.after)
      this.#fillGap({ at: done.after, removed, inserted }, path)
      for (let n = 0; n < run.count; n++)
        this.#compareItems(before[run.before + n], after[run.after + n], path, run.after + n)
      done = { before: run.before + run.count, after: run.after + run.count }
    }
  }

  #compareItems(before: unknown, after: unknown, path: string, at: number): void {
    if (!Object.is(before, after)) this.compare(before, after, `${path}/${at}`)
  }

  /** Takes the items at the same positions of a gap for changed ones, and removes or inserts the rest. */
  #fillGap({ at, removed, inserted }: Gap, path: string): void {
    const paired = Math.min(removed.length, inserted.length)
    for (let n = 0; n < paired; n++) this.#compareItems(removed[n], inserted[n], path, at + n)
    const start = at + paired
    const deleteCount = removed.length - paired
    const value = inserted.slice(paired)
    if (deleteCount + value.length > 1 && !this.#isStandard) {
      this.#push({ op: 'splice', path, start, deleteCount, value })
      return
    }
    for (let n = deleteCount - 1; n >= 0; n--) this.#push({ op: 'remove', path: `${path}/${start + n}` })
    for (const [n, item] of value.entries()) this.#push({ op: 'add', path: `${path}/${start + n}`, value: item })
  }

  #compareTexts(before: string, after: string, path: string): void {
    for (const edit of alignUnits(before, after))
      this.#push({ op: 'splice', path, ...edit, value: edit.value as string })
  }

  #push(operation: PatchOperation): void {
    this.patch.push(operation)
    this.#bytes += OPERATION_BYTES[operation.op] + operation.path.length
    if (operation.op !== 'remove') this.#bytes += sizeOf(operation.value, Number.POSITIVE_INFINITY)
  }
}

/**
 * Returns the properties that can stay where they are. A patch adds properties at the end, so all that follow a new or
 * moved one must be added again. Integer names are exempt, because JavaScript keeps them sorted.
 */
function namesInPlace(oldNames: readonly string[], names: readonly string[]): Set<string> {
  const positions = new Map(oldNames.map((name, at) => [name, at]))
  const kept = new Set<string>()
  let last = -1
  for (const name of names) {
    const position = positions.get(name)
    if (isArrayIndex(name)) {
      if (position !== undefined) kept.add(name)
      continue
    }
    if (position === undefined || position < last) break
    kept.add(name)
    last = position
  }
  return kept
}

function isArrayIndex(name: string): boolean {
  return /^(0|[1-9]\d*)$/.test(name) && Number(name) < 2 ** 32 - 1
}

/** Estimates the size of a value as JSON. It stops counting at `limit`. */
export function sizeOf(value: unknown, limit: number): number {
  // Formatting a fraction is slow, and most have about this many digits.
  if (typeof value === 'number') return Number.isInteger(value) ? String(value).length : 17
  if (typeof value === 'string' || value instanceof Uint8Array) return value.length + 2
  if (typeof value !== 'object' || value === null || value instanceof Date) return String(value).length
  let size = 2
  if (isRecord(value)) {
    for (const name in value) {
      if (size >= limit) break
      size += name.length + 4 + sizeOf(value[name], limit - size)
    }
    return size
  }
  for (const part of value as Iterable<unknown>) {
    if (size >= limit) break
    size += 1 + sizeOf(part, limit - size)
  }
  return size
}
