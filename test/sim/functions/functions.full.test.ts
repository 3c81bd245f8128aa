import { expect, it } from 'vitest'
import { simulateFunctions } from './simulation.js'

it("a function reads the signal of its start although its worker's clock is behind", async () => {
  expect((await simulateFunctions({ seed: 179944026 })).violation).toBeNull()
})
