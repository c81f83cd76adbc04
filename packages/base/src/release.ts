/** The version of this release of Quorate. */
export const release: string = "0.2.0";
