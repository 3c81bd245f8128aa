import { connect } from 'holdfast/browser'
import type config from './race.js'

const client = connect<typeof config>('/', { token: () => 'ann' })

const race = client.entity('race', 'r1')
await race.join()
race.live.watch('positions', (positions, { isReset }) => console.log(positions, isReset))
race.live.setInput({ speed: 5 })
