import { serve } from "./serve.js";

const { DataTypes, Sequelize } = (await import(process.env.LIBRARY)).default;

const sequelize = new Sequelize(process.env.DATABASE_URL, { logging: false });
const Tag = sequelize.define("tag", { name: { type: DataTypes.TEXT, unique: true } }, { timestamps: false });
serve((name) =>
  sequelize
    .transaction((transaction) => Tag.findCreateFind({ where: { name }, transaction }))
    .then(
      () => 200,
      ({ message }) => (/aborted/.test(message) ? 409 : 503),
    ),
);
