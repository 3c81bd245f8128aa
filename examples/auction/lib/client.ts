import { connect } from 'holdfast/browser'
import type config from '@/backend/app'

export const client = connect<typeof config>('/')
