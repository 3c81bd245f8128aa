import { expect, it } from 'vitest'
import { isNewerLibrary } from '../../../src/common/base/library.js'

it.each([
  ['0.8.0', '0.7.3', true],
  ['0.10.0', '0.9', true],
  ['1.0.0', '0.12.0', true],
  ['0.8.0-dev', '0.7.0', true],
  ['0.7.9', '0.7.0', false],
  ['0.7.0', '0.7.0-dev', false],
  ['0.12.0', '1.0.0', false],
])('%s is a newer minor version than %s: %s', (version, other, expected) => {
  expect(isNewerLibrary(version, other)).toBe(expected)
})
