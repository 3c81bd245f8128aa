import { testEntity } from 'holdfast-server/testing'
import { expect, it } from 'vitest'
import { Show } from './show.js'

it('releases each seat at its own deadline', () => {
  const show = testEntity(Show)
  show.call.hold('A1')
  show.advance('4m')
  show.call.hold('A2')
  show.advance('6m')
  expect(show.state.held).toEqual(new Set(['A2']))
  show.advance('4m')
  expect(show.state.held).toEqual(new Set())
})
