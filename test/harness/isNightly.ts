/** True under `pnpm nightly`, where some tests add cases or repetitions. A nightly part must list their files. */
export const isNightly: boolean = process.env.QUORATE_TEST_NIGHTLY !== undefined;
