/**
 * Detects user code that changes an object which several users share. For example, `{ ...DEFAULTS }.tags.push(tag)`
 * changes the constant `DEFAULTS.tags`, and so leaks one user's tag to all others.
 *
 * A module-level constant looks like any new object, except that it turns up again. So we keep a shallow copy
 * (`ObjectRecord`) of every object that user code gives us, and refuse the object if it comes back changed (decision 0052).
 */
import { isMap, isPlain, isSet } from '../../../../client/data/encodable.js'
import { bestEffort } from '../../../../common/base/best-effort.js'
import type { HoldfastError } from '../../../../common/base/errors.js'
import { type Contents, contentsOf, hasContents, restoreContents } from './contents.js'
import { createObjectTags } from './object-tags.js'
import { isObject, stateError, targetOf } from './state-proxy.js'

/**
 * Identifies code that works for one user: a single call of a handler, or all the tasks of one run. It may change an
 * object between two uses.
 */
export type SharingScope = symbol | string

/** An object as it was when user code first gave it to us. */
export interface ObjectRecord {
  readonly contents: Contents
  /** Null if nobody may change the object. */
  scope: SharingScope | null
  /**
   * Whether a change may be undone by writing `contents` back. That is safe only if the record was made before any
   * handler ran. A later record may already include some user's data, which would then stay in the object for good.
   */
  readonly isRestorable: boolean
}

/** How many objects `hasChangedSharedObject` inspects. Getters can make up new ones without end. */
const INSPECTED_OBJECTS_MAX = 100_000

const records = createObjectTags<ObjectRecord>()

export function findRecord(object: object): ObjectRecord | undefined {
  return records.get(object)
}

/** Records an object that has no record yet, and returns its contents. */
export function addRecord(object: object, scope: SharingScope | null, isRestorable = false): Contents {
  const contents = contentsOf(object)
  records.add(object, { contents, scope, isRestorable })
  return contents
}

/**
 * Records a result of `initialState` when a host starts. If it contains a module-level constant, the first handler that
 * changes and then uses the constant fails, and the constant is restored. Otherwise every new entity would start with
 * that handler's data.
 */
export function recordInitialState(value: unknown): void {
  if (!isObject(value) || findRecord(value) !== undefined) return
  const contents = addRecord(value, null, true)
  if (Array.isArray(contents)) for (const inner of contents) recordInitialState(inner)
}

/**
 * Checks a value that user code wants stored or sent, and records its objects. `what` names the value in the error.
 *
 * @returns Whether code in `scope` has changed one of the objects since it first gave them to us.
 * @throws HoldfastError `COMMAND_FAILED` if an object has been changed since somebody else gave it to us.
 */
export function expectUnshared(what: string, value: unknown, scope: SharingScope = Symbol()): boolean {
  if (!isObject(value)) return false
  const { hasOwnChange, hasForeignChange } = findChanges(value, scope, 'strict')
  if (hasForeignChange) throw changedConstantError(`${what} contains`)
  return hasOwnChange
}

/**
 * Like `expectUnshared`, but it normally returns true instead of throwing. It is for code that may change a shared
 * object on purpose, such as a cache. True means that an object has been changed since somebody else gave it to us.
 * It skips the objects that it cannot read.
 *
 * @throws HoldfastError `COMMAND_FAILED` only if that object is part of an initial state, and so has been restored.
 */
export function hasChangedSharedObject(what: string, value: object, scope: SharingScope): boolean {
  const { hasForeignChange, hasRestored } = findChanges(value, scope, 'bestEffort')
  if (hasRestored) throw changedConstantError(`${what} contains`)
  return hasForeignChange
}

function findChanges(value: object, scope: SharingScope, mode: 'strict' | 'bestEffort') {
  const pending = [value]
  let revisited: Set<object> | undefined
  let objectsLeft = mode === 'strict' ? Number.POSITIVE_INFINITY : INSPECTED_OBJECTS_MAX
  let hasOwnChange = false
  let hasForeignChange = false
  let hasRestored = false
  for (const object of pending) {
    if (objectsLeft === 0) break
    objectsLeft--
    if (revisited?.has(object)) continue
    const record = findRecord(object)
    try {
      // The parts of a state are protected by their proxies.
      if (targetOf(object) !== undefined || !isContainer(object)) continue
      const contents = record === undefined ? addRecord(object, scope) : contentsOf(object)
      for (const inner of contents) if (isObject(inner)) pending.push(inner)
      if (record === undefined) continue
      revisited ??= new Set()
      revisited.add(object)
      if (hasContents(object, record.contents)) continue
    } catch (error) {
      if (mode === 'strict') throw error
      revisited ??= new Set()
      revisited.add(object)
      for (const inner of readableFieldsOf(object)) if (isObject(inner)) pending.push(inner)
      continue
    }
    if (record.scope === scope) {
      hasOwnChange = true
      continue
    }
    hasForeignChange = true
    // The handler that first gave us the object may still be running, and the object now holds somebody else's data.
    // With no scope, that handler fails too when it next uses the object.
    record.scope = null
    if (record.isRestorable) {
      restoreContents(object, record.contents)
      hasRestored = true
    }
  }
  return { hasOwnChange, hasForeignChange, hasRestored }
}

/** Returns the values of an object's fields, without calling its getters. */
function readableFieldsOf(object: object): unknown[] {
  const descriptors = bestEffort(() => Object.getOwnPropertyDescriptors(object)) ?? {}
  return Object.values<PropertyDescriptor>(descriptors).map(({ value }) => value)
}

/** Like `expectUnshared`, but leaves the children of a new object to the caller, which is visiting them anyway. */
export function expectUnsharedPart(what: string, object: object, scope: SharingScope): void {
  const record = findRecord(object)
  if (record === undefined) {
    if (isContainer(object)) addRecord(object, scope)
  } else if (record.scope !== scope && !hasContents(object, record.contents)) expectUnshared(what, object, scope)
}

/** Excludes dates and bytes, which programs reuse on purpose, and objects that cannot be stored anyway. */
function isContainer(object: object): boolean {
  return object.constructor === Object || Array.isArray(object) || isPlain(object) || isMap(object) || isSet(object)
}

/** Records all objects in a value, and returns a function that tells whether any has been changed since. */
export function watchForChanges(value: unknown): () => boolean {
  const recorded = new Map<object, Contents>()
  const visit = (part: unknown) => {
    if (!isObject(part) || recorded.has(part)) return
    const contents = contentsOf(part)
    recorded.set(part, contents)
    if (Array.isArray(contents)) for (const inner of contents) visit(inner)
  }
  visit(value)
  return () => [...recorded].some(([object, contents]) => !hasContents(object, contents))
}

/** `subject` is the start of the message, such as `'it stored'`. */
export function changedConstantError(subject: string): HoldfastError {
  const advice = 'create a new object each time, or copy the shared one with cloneValue() before changing it'
  return stateError(`${subject} a shared object, such as a module-level constant, that has been changed; ${advice}`)
}
